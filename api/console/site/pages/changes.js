import { curl, live, reason, request, withQuery } from '../api.js';
import { nodeName } from '../chart.js';
import { cluster, follow, owners, stale } from '../cluster.js';
import { card, command, field, form, h, notice, put, refresh, select, table } from '../dom.js';
import { bytes, count, duration, number, percent, quote } from '../format.js';
import { drawRing } from '../ring.js';
import { dunlin } from '../verdict.js';

/** @type {(a: {name: string}, b: {name: string}) => number} */
const byName = (a, b) => a.name.localeCompare(b.name);

/** @typedef {{action: string, node: string, region: string}} Change  A name that the action does not take is empty. */

const ofRegion = (/** @type {string} */ action) => action.endsWith('-region');

/**
 * The form that chooses a change. It shows only the fields that the action takes.
 * @param {Change} change
 */
function changeForm({ action, node, region }) {
  const regions = cluster.regions.map((r) => r.name);
  const actions = select({ id: 'action', input: () => fit() }, ['join', 'leave', 'remove', 'replace', ...(regions.length ? ['add-region', 'drop-region'] : [])], action);
  const name = h('input', { id: 'node', required: true, list: 'names', value: node });
  const place = select({ id: 'region' }, regions, region || cluster.region);
  const fit = () => {
    name.disabled = ofRegion(actions.value);
    place.disabled = !ofRegion(actions.value) && actions.value !== 'join';
  };
  fit();
  const valueOf = (/** @type {HTMLInputElement | HTMLSelectElement} */ control) => (control.disabled ? '' : control.value.trim());
  return form(() => { location.hash = withQuery('#/changes', { action: actions.value, node: valueOf(name), region: valueOf(place) }); },
    field('Change', actions), field('Node', name), regions.length > 0 && field('Region', place), h('button', { id: 'plan', class: 'primary' }, 'Plan'));
}

function progress() {
  if (stale()) return notice('plain', 'The page does not know whether a change is under way.');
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
 * @param {Change} change
 */
function describe(plan, { action, node, region }) {
  let run = dunlin(ofRegion(action) ? `region ${action.split('-')[0]} ${quote(region)}` : `${action} ${quote(node)}`);
  if (action === 'join') run = `dunlin serve --name ${quote(node)}${region && ` --region ${quote(region)}`} --seeds HOST:PORT`;
  return [
    notice('plain', `${percent(plan.moved / plan.slots)} of all replicas would be copied${plan.size_unknown ? '' : `: about ${bytes(plan.bytes)}`}.`),
    plan.costs.map((/** @type {string} */ cost) => notice('warn', cost)),
    plan.partitions_at_risk.length > 0 && notice('bad', `${count(plan.partitions_at_risk.length, 'partition')} could lose acknowledged writes.`),
    table(['Node', 'Partitions now#', 'Afterwards#', 'Gains#', 'Loses#'], plan.nodes.sort(byName).map((/** @type {any} */ n) =>
      [n.name, ...[n.partitions_before, n.partitions_after, n.gains, n.loses].map((x) => number(x))])),
    h('p', { class: 'note' }, 'The console changes no members. To make this change, run:'), command(run)];
}

/** @type {import('../app.js').Page} */
export async function changesPage(main, query, signal) {
  const change = { action: query.get('action') ?? 'join', node: query.get('node') ?? '', region: query.get('region') ?? '' };
  const [ring, now, planned] = [h('div'), h('div'), h('div')];
  put(main, h('div', { class: 'split' },
    card('Under way', '', ring, now, command(curl('cluster/transfers'))),
    card('Plan a change', 'A plan shows what would move, and changes nothing.',
      changeForm(change),
      h('datalist', { id: 'names' }, owners().map((m) => h('option', { value: m.name }))), planned)));
  follow(() => {
    refresh(ring, drawRing());
    refresh(now, progress());
  }, signal);
  if (!change.node && !change.region) return;
  const path = withQuery('cluster/plan', change);
  await live(5000, async () => {
    const answer = await request(path, { signal });
    refresh(planned, answer.ok ? describe(answer.json, change) : notice('bad', reason(answer)), command(curl(path)));
  }, signal);
}
