import { curl, reason, request, withQuery } from '../api.js';
import { nodeName } from '../chart.js';
import { follow, owners } from '../cluster.js';
import { card, command, field, form, h, notice, put, refresh, select, table } from '../dom.js';
import { bytes, count, duration, number, percent, quote } from '../format.js';
import { drawRing } from '../ring.js';
import { dunlin } from '../verdict.js';

/** @type {(a: {name: string}, b: {name: string}) => number} */
const byName = (a, b) => a.name.localeCompare(b.name);

function progress() {
  const moving = owners().flatMap(({ name, transfers }) => (transfers?.changing ? { name, ...transfers } : []));
  if (!moving.length) return notice('good', 'No change is under way.');
  const waiting = [...new Set(moving.flatMap((t) => t.waiting_for))];
  return [
    notice('plain', waiting.length ? `The change waits for the nodes ${waiting.join('; ')}.` : 'The change is about to end.'),
    table(['Node', 'Partitions filled#', 'Copied#', 'Rate#', 'Time left#'], moving.map((t) => [
      nodeName(t.name), `${number(t.partitions_filled)} of ${number(t.partitions_to_fill)}`, bytes(t.bytes), `${bytes(t.bytes_per_second)}/s`,
      t.remaining_seconds ? duration(1000 * t.remaining_seconds) : '–']))];
}

/**
 * @param {any} plan  the answer of /cluster/plan
 * @param {string} action
 * @param {string} node
 */
function describe(plan, action, node) {
  const run = action === 'join' ? `dunlin serve --name ${quote(node)} --seeds HOST:PORT` : dunlin(`${action} ${quote(node)}`);
  return [
    notice('plain', `${percent(plan.moved / plan.slots)} of all replicas would be copied: about ${bytes(plan.bytes)}.`),
    plan.costs.map((/** @type {string} */ cost) => notice('warn', cost)),
    plan.partitions_at_risk.length > 0 && notice('bad', `${count(plan.partitions_at_risk.length, 'partition')} could lose acknowledged writes.`),
    table(['Node', 'Partitions now#', 'Afterwards#', 'Gains#', 'Loses#'], plan.nodes.sort(byName).map((/** @type {any} */ n) =>
      [n.name, ...[n.partitions_before, n.partitions_after, n.gains, n.loses].map((x) => number(x))])),
    h('p', { class: 'note' }, 'The console changes no members. To make this change, run:'), command(run)];
}

/** @type {import('../app.js').Page} */
export async function changesPage(main, query, signal) {
  const [action, node] = [query.get('action') ?? 'join', query.get('node') ?? ''];
  const actions = select({ id: 'action' }, ['join', 'leave', 'remove', 'replace'], action);
  const name = h('input', { id: 'node', required: true, list: 'names', value: node });
  const [ring, now, planned] = [h('div'), h('div'), h('div')];
  put(main, h('div', { class: 'split' },
    card('Under way', '', ring, now, command(curl('cluster/transfers'))),
    card('Plan a change', 'A plan shows what would move, and changes nothing.',
      form(() => { location.hash = withQuery('#/changes', { action: actions.value, node: name.value.trim() }); },
        field('Change', actions), field('Node', name), h('button', { id: 'plan', class: 'primary' }, 'Plan')),
      h('datalist', { id: 'names' }, owners().map((m) => h('option', { value: m.name }))), planned)));
  follow(() => {
    refresh(ring, drawRing());
    refresh(now, progress());
  }, signal);
  if (!node) return;
  const path = withQuery('cluster/plan', { action: actions.value, node });
  const answer = await request(path, { signal });
  put(planned, answer.ok ? describe(answer.json, actions.value, node) : notice('bad', reason(answer)), command(curl(path)));
}
