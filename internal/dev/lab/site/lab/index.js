// The page of the laboratory: the guided steps, and the map.

import { curl, every } from '../api.js';
import { card, command, h, notice, put, refresh } from '../dom.js';
import { agreement } from './agreement.js';
import { control, faultsOf, lab, NODES, regions, Run, showHeld, whole } from './bench.js';
import { crash, split } from './faults.js';
import { free } from './free.js';
import { lostDisk, repair } from './healing.js';
import { drawButtons } from './map.js';
import { quorums, stale } from './reads.js';
import { local, twoCities } from './regions.js';
import { Stage } from './stage.js';
import { copies, distance } from './writes.js';

/** @typedef {import('./parts.js').Step} Step */

/** The steps of this laboratory. Those about replicas need three nodes, and those about regions need regions. */
const steps = () => (regions().length ? [local, twoCities, free] : [copies, distance, stale, quorums, repair, split, crash, lostDisk, agreement, free]);

const THREE_NODES = 'dunlin dev --lab --dir .dunlin-lab';

/** Names the other kind of laboratory, after the last step. */
const otherLab = () => h('div', { class: 'other' },
  h('p', { class: 'note' }, `${regions().length ? 'A laboratory of three nodes has steps about replicas and quorums' : 'A laboratory with regions has more steps'}. Stop this one, and run:`),
  command(regions().length ? THREE_NODES : 'dunlin dev --lab --regions nyc,london,tokyo --dir .dunlin-regions'));

const styles = h('link', { rel: 'stylesheet', href: 'lab/lab.css' });
const styled = new Promise((loaded) => { styles.onload = loaded; });
document.head.append(styles);

/** @param {unknown} error */
const failure = (error) => notice('bad', error instanceof Error ? error.message : String(error));

/** A run ends its own faults when it is over. The next run waits for that. */
let previous = Promise.resolve();

/**
 * Runs a step on the cluster as the reader has left it, and shows what it has found.
 * @param {Step} step
 * @param {import('./parts.js').Work} work
 * @param {{result: HTMLElement, stage: Stage, left: AbortSignal, retry: () => void}} page  left aborts when the user leaves the page
 */
async function perform(step, work, { result, stage, left, retry }) {
  await control('');
  const faults = faultsOf(lab).join(', ');
  stage.show();
  if (step.needs === 'all nodes' && !whole(lab)) {
    put(result, notice('warn', `This step needs all nodes and links, but ${faults}.`),
      h('p', {}, h('button', { id: 'reset-and-run', click: () => control('reset').then(retry, (error) => put(result, failure(error))) }, 'End my faults, and run')));
    return;
  }
  const ended = new AbortController(); // stops the other clients of a step when one has failed
  left.addEventListener('abort', () => ended.abort(), { signal: ended.signal });
  const run = new Run(ended.signal, (text, ...found) => put(result, h('p', { class: 'progress' }, text), ...found));
  const guided = step.needs !== 'nothing';
  let found;
  try {
    if (step.needs === 'all nodes' || (guided && !faults)) {
      run.say('Waiting until all nodes reach each other…');
      await run.connected();
    }
    found = await work(run);
  } catch (error) {
    found = failure(error);
  }
  ended.abort();
  run.keepScene();
  if (!left.aborted) stage.show(run.scene, run.films);
  put(result, guided && faults && h('p', { id: 'own-faults', class: 'own-faults' }, h('b', {}, 'With your faults: '), `${faults}.`),
    found, run.lines.length > 0 && h('details', {}, h('summary', {}, 'The same with curl'), command(...run.lines)));
  if (guided) showHeld({});
  await run.tidy();
}

/**
 * The card with the question and the controls, and the card with the result.
 * @param {Step} step
 * @param {Stage} stage
 * @param {AbortSignal} left
 */
function stepCards(step, stage, left) {
  const { controls, run, second, below } = step.open(left);
  const result = h('div', { id: 'result', class: 'card result', 'aria-live': 'polite' });
  const start = async (/** @type {import('./parts.js').Work} */ work) => {
    if (buttons[0].hasAttribute('aria-disabled')) return;
    for (const button of buttons) button.setAttribute('aria-disabled', 'true');
    delete result.dataset.done;
    previous = previous.then(() => (left.aborted ? undefined : perform(step, work, { result, stage, left, retry: () => start(work) })))
      .catch((error) => result.append(failure(error)));
    await previous;
    for (const button of buttons) button.removeAttribute('aria-disabled');
    result.dataset.done = step.name;
  };
  const buttons = [h('button', { id: 'run', class: 'primary', click: () => start(run) }, step.action),
    ...(second ? [h('button', { id: 'second', class: 'primary', click: () => start(second.run) }, second.action)] : [])];
  const number = steps().indexOf(step) + 1;
  const next = steps()[number];
  return [
    h('section', { class: 'card step' },
      h('p', { class: 'eyebrow' }, step === free ? step.title : `Step ${number} · ${step.title}`),
      h('h2', {}, step.question), h('p', { class: 'lead' }, step.text),
      lab.nodes.length === NODES.length || regions().length || step.needs === 'nothing'
        ? [h('div', { class: 'controls' }, controls, h('span', { class: 'row' }, buttons)), h('div', {}, below)]
        : [notice('warn', `The steps need three nodes, and this cluster has ${lab.nodes.length}. Stop it, and start another:`), command(THREE_NODES)]),
    result, next ? h('a', { class: 'next', href: `#/lab?step=${next.name}` }, `Next: ${next.title} →`) : otherLab()];
}

/** @type {import('../app.js').Page} */
export async function labPage(main, query, signal) {
  await Promise.all([styled, previous.then(() => control(''))]);
  showHeld({});
  const step = steps().find((s) => s.name === query.get('step')) ?? steps()[0];
  const [stage, buttons, last] = [new Stage(signal), h('div', { class: 'buttons' }), h('div')];
  const action = (/** @type {string} */ path) => () => {
    stage.showNow();
    return control(path).then(() => put(last, command(curl(`lab/${path}`, { method: 'POST' }))), (error) => put(last, failure(error)));
  };
  const draw = () => refresh(buttons, drawButtons(action));
  put(main,
    h('nav', { class: 'steps', 'aria-label': 'Steps' }, steps().map((s, i) =>
      h('a', { id: `step-${s.name}`, title: s.title, 'aria-label': s.label, href: `#/lab?step=${s.name}`, 'aria-current': s === step && 'step' },
        h('b', {}, s === free ? '★' : i + 1), h('span', {}, s.label)))),
    h('div', { class: 'bench' },
      h('div', { class: 'column' }, stepCards(step, stage, signal)),
      h('div', { class: 'column' }, stage.element, card('Disturb the cluster', 'Your faults stay until you end them.', buttons, last))));
  lab.addEventListener('change', draw, { signal });
  draw();
  every(2000, () => control('').catch(() => {}), signal); // the sentence on top says if the laboratory is gone
}
