// What the cluster does about a dead member.

import { cluster } from './cluster.js';
import { card, command, h } from './dom.js';
import { clock } from './format.js';
import { dunlin } from './verdict.js';

/** @typedef {{state: string, text: string, last?: {time: string, member: string, spare?: string}}} Healing */

/** @type {Record<string, {advice: string, words: string}>} The states that stand on top of each page, with the command that helps. */
const URGENT = {
  countdown: { advice: 'A member that is given up cannot return with its data. To keep the member, pause healing:', words: 'healing pause --for 2h' },
  held: { advice: 'The cluster gives up no member while this lasts. See the details:', words: 'status' },
  paused: { advice: 'After the maintenance, end the pause:', words: 'healing resume' },
};

/** The banner below the verdict, if healing needs attention. */
export function healingBanner() {
  const { state = '', text } = cluster.healing ?? {};
  const help = URGENT[state];
  return help && h('section', { class: 'verdict warn', 'aria-label': 'Healing' }, h('h2', {}, `Healing: ${text}`),
    h('div', { class: 'help' }, h('p', {}, help.advice), command(dunlin(help.words))));
}

/** The card with the last healing, and with the states that have no banner. */
export function healingCard() {
  const { state = 'off', text, last } = cluster.healing ?? {};
  const calm = state !== 'off' && !URGENT[state];
  return (calm || last) && card('Healing', calm && text, h('p', {}, last
    ? `Last healing: ${clock(last.time)}. ${last.member} was given up, and its partitions went to ${last.spare ?? 'the other members'}.`
    : 'No healing is recorded.'));
}
