// The page of the laboratory: the guided steps, and the map.

import { curl, every } from '../api.js';
import { card, command, h, notice, put, refresh } from '../dom.js';
import { agreement } from './agreement.js';
import { control, lab, NODES, regions, Run } from './bench.js';
import { crash, split } from './faults.js';
import { drawButtons, drawMap } from './map.js';
import { quorums, stale } from './reads.js';
import { local, twoCities } from './regions.js';
import { copies, distance } from './writes.js';

/** The steps of this laboratory. Those about replicas need three nodes, and those about regions need regions. */
const steps = () => (regions().length ? [local, twoCities] : [copies, distance, stale, quorums, split, crash, agreement]);

/** Names the other kind of laboratory, after the last step. */
const otherLab = () => h('div', { class: 'other' },
  h('p', { class: 'note' }, `${regions().length ? 'A laboratory of three nodes has steps about replicas and quorums' : 'A laboratory with regions has more steps'}. Stop this one, and run:`),
  command(`dunlin dev --lab ${regions().length ? '--dir .dunlin-three' : '--regions nyc,london,tokyo --dir .dunlin-regions'}`));

const styles = h('link', { rel: 'stylesheet', href: 'lab/lab.css' });
const styled = new Promise((loaded) => { styles.onload = loaded; });
document.head.append(styles);

/** @param {unknown} error */
const failure = (error) => notice('bad', error instanceof Error ? error.message : String(error));

/** A run ends its faults when it is over. The next run waits for that. */
let previous = Promise.resolve();

/**
 * Runs a step on a cluster without faults, and shows what it has found.
 * @param {ReturnType<import('./parts.js').Step['open']>['run']} step
 * @param {HTMLElement} result
 * @param {AbortSignal} left  aborts when the user leaves the page
 */
async function perform(step, result, left) {
  const ended = new AbortController(); // stops the other clients of a step when one has failed
  left.addEventListener('abort', () => ended.abort(), { signal: ended.signal });
  const run = new Run(ended.signal, (text, ...found) => put(result, h('p', { class: 'progress' }, text), ...found));
  run.say('Waiting until all nodes reach each other…');
  try {
    await control('reset');
    await run.connected();
    put(result, await step(run), h('details', {}, h('summary', {}, 'The same with curl'), command(...run.lines)));
  } catch (error) {
    put(result, failure(error));
  }
  ended.abort();
  await control('reset').catch((error) => result.append(failure(error)));
}

/**
 * @param {import('./parts.js').Step} step
 * @param {AbortSignal} signal
 */
function stepCard(step, signal) {
  const { controls, run } = step.open();
  const result = h('div', { id: 'result', class: 'stack', 'aria-live': 'polite' });
  const start = async () => {
    if (button.hasAttribute('aria-disabled')) return;
    button.setAttribute('aria-disabled', 'true');
    delete result.dataset.done;
    previous = previous.then(() => (signal.aborted ? undefined : perform(run, result, signal)));
    await previous;
    button.removeAttribute('aria-disabled');
    result.dataset.done = step.name;
  };
  const button = h('button', { id: 'run', class: 'primary', click: start }, step.action);
  const number = steps().indexOf(step) + 1;
  const next = steps()[number];
  return h('section', { class: 'card step' },
    h('p', { class: 'eyebrow' }, `Step ${number} · ${step.title}`),
    h('h2', {}, step.question), h('p', { class: 'lead' }, step.text),
    lab.nodes.length === NODES.length || regions().length
      ? h('div', { class: 'controls' }, controls, button)
      : notice('warn', 'The steps need exactly three nodes. Start dunlin dev --lab --nodes 3 with another --dir.'),
    result, next ? h('a', { class: 'next', href: `#/lab?step=${next.name}` }, `Next: ${next.title} →`) : otherLab());
}

/** @type {import('../app.js').Page} */
export async function labPage(main, query, signal) {
  await Promise.all([styled, control('')]);
  const step = steps().find((s) => s.name === query.get('step')) ?? steps()[0];
  const [map, buttons, last] = [h('div'), h('div', { class: 'buttons' }), h('div')];
  const action = (/** @type {string} */ path) => () =>
    control(path).then(() => put(last, command(curl(`lab/${path}`, { method: 'POST' }))), (error) => put(last, failure(error)));
  const draw = () => {
    refresh(map, drawMap());
    refresh(buttons, drawButtons(action));
  };
  put(last, command(curl('lab/')));
  put(main,
    h('nav', { class: 'steps', 'aria-label': 'Steps' }, steps().map((s, i) =>
      h('a', { id: `step-${s.name}`, 'aria-label': s.title, href: `#/lab?step=${s.name}`, 'aria-current': s === step && 'step' }, h('b', {}, i + 1), h('span', {}, s.title)))),
    h('div', { class: 'bench' }, stepCard(step, signal),
      card('Your cluster', 'These are real processes. Disturb them, and watch the sentence on top.', map, buttons, last)));
  lab.addEventListener('change', draw, { signal });
  draw();
  every(2000, () => control('').catch(() => {}), signal); // the sentence on top says if the laboratory is gone
}
