import { curl, live, reason, request, withQuery } from '../api.js';
import { badge, card, command, field, form, h, notice, put, refresh, select, table } from '../dom.js';
import { count, duration, list, percent } from '../format.js';

/** @typedef {{r: number, w: number, always: boolean, stale?: number[], fresh_ms?: Record<string, number>}} Choice */
/** @typedef {{r?: number, w?: number, p50: number}} Latency */

/** @param {Choice | undefined} choice */
function cell(choice) {
  if (choice?.always) return badge('good', 'never stale');
  if (!choice?.stale) return h('small', {}, 'too few writes');
  const fresh = choice.fresh_ms?.['99.9'];
  return [badge('warn', `${percent(choice.stale[0])} stale`), fresh !== undefined && h('small', {}, `99.9 % fresh after ${duration(fresh)}`)];
}

/** @param {{n: number, writes: number, choices: Choice[], write_ms: Latency[] | null, read_ms: Latency[] | null, behind: string[] | null}} report */
function prediction(report) {
  const sizes = Array.from({ length: report.n }, (_, i) => i + 1);
  const cost = (/** @type {Latency | undefined} */ l) => (l ? ` · ${duration(l.p50)}` : '');
  return [
    h('p', { class: 'note' }, `A prediction from the timing of ${count(report.writes, 'recent write')}; it needs 100. Beside each R and W is its median latency.`),
    h('div', { class: 'matrix' }, table(['', ...sizes.map((r) => `R = ${r}${cost(report.read_ms?.find((l) => l.r === r))}`)], sizes.map((w) => [
      h('b', {}, `W = ${w}${cost(report.write_ms?.find((l) => l.w === w))}`),
      ...sizes.map((r) => cell(report.choices.find((c) => c.r === r && c.w === w)))]))),
    notice('plain', `If W + R > ${report.n}, each read meets a replica that has the write, as long as no fallback stands in.`),
    report.behind?.length ? notice('warn', `${list(report.behind)} missed writes while down. The prediction leaves that out.`) : null];
}

/** @type {import('../app.js').Page} */
export async function stalenessPage(main, query, signal) {
  const t = query.get('t') ?? '0';
  const path = withQuery('cluster/staleness', { t });
  const [wait, result] = [select({ id: 'wait' }, [...new Set(['0', '1', '10', '100', '1000', t])], t), h('div')];
  put(main, card('How often a read misses the latest write', '',
    form(() => { location.hash = withQuery('#/staleness', { t: wait.value }); }, field('Milliseconds between write and read', wait), h('button', {}, 'Predict')),
    result, command(curl(path))));
  await live(5000, async () => {
    const answer = await request(path, { signal });
    refresh(result, answer.ok ? prediction(answer.json) : notice('bad', reason(answer)));
  }, signal);
}
