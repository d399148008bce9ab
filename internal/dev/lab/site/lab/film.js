// Turns the trace of a request into a film: moments that a reader can step through, and the messages that move between them.
//
// The moments and their times are those of the trace, and of looks into the nodes' stores. A trace does not say when a message has
// reached the other node, so the film turns a message round halfway between its departure and its answer.

import { spans } from '../chart.js';
import { list } from '../format.js';
import { CLIENT } from './map.js';

/** @typedef {import('../chart.js').Step} Step */
/** @typedef {import('./bench.js').Held} Held */
/** @typedef {{ms: number, text: string}} Moment */
/**
 * @typedef {object} Message
 * @property {string} from
 * @property {string} to
 * @property {string} word
 * @property {number} first  the index of the moment at which it leaves
 * @property {number} last  the index of the moment at which it has gone its way
 * @property {number} reach  how far it gets: 1 is the other node, and 2 back at the sender
 * @property {string} [reply]  its word on the way back
 * @property {'good' | 'bad' | 'open'} [fate]  open: nobody has seen it arrive
 * @property {boolean} [stores]  the other node changes its copy
 */
/**
 * @typedef {object} Film
 * @property {string} title
 * @property {string} node  which the client has asked
 * @property {string} actor  which has carried the request out
 * @property {number} applied  the index of the moment at which the actor changes its own copy
 * @property {Moment[]} moments
 * @property {Message[]} messages
 * @property {Held} before
 * @property {Held} after
 */
/**
 * @typedef {object} Take
 * @property {string} title
 * @property {string} node  which the client has asked
 * @property {string} request  in words
 * @property {number} status
 * @property {Step[]} trace
 * @property {string} [outcome]  what the client has got, in words
 * @property {Held} [before]
 * @property {Held} [after]
 * @property {{node: string, ms: number}[]} [late]  copies that were seen after the answer
 * @property {{nodes: string[], ms: number}} [lacking]  nodes that still lacked their copies at the last look
 */

/** @type {Record<string, [string, (to: string) => string]>} The steps that send a message: its word, and what the sender does. */
const SENDS = {
  send: ['copy', (to) => `sends a copy to ${to}`],
  hint: ['hint', (to) => `leaves a hint with ${to}`],
  forward: ['forward', (to) => `passes the request on to ${to}`],
  ask: ['read', (to) => `asks ${to}`],
  read: ['read', (to) => `asks ${to}`],
  prepare: ['prepare', (to) => `asks ${to} for a promise`],
  accept: ['accept', (to) => `asks ${to} for a vote`],
  repair: ['repair', (to) => `sends what it has found to ${to}, whose copy is stale`],
};

const UNDER_WAY = 0.2; // where a message stays that nobody has seen arrive, clear of the label of the link

/**
 * The node that has carried a request out. A node without a copy of the key passes a write on.
 * @param {Step[]} trace
 * @param {string} asked
 */
export const actorOf = (trace, asked) => trace.find((s) => s.kind === 'result')?.node ?? asked;

/**
 * What an answer in a trace says.
 * @param {Step} step
 * @param {Held} before
 * @returns {{text: string, reply?: string}} A call that has failed has no reply.
 */
function answerOf({ node, kind, detail = '' }, before) {
  if (kind === 'vote') return detail.startsWith('prepare') ? { text: `${node} promises.`, reply: 'promise' } : { text: `${node} votes.`, reply: 'vote' };
  if (detail === 'nothing held') return { text: `${node} has no copy.`, reply: 'nothing' };
  if (detail.startsWith('digest')) return { text: `${node} has ${before[node] ?? 'a copy'}.`, reply: 'answer' };
  if (detail === 'fsynced') return { text: `${node} confirms that its copy is on disk.`, reply: '✓ on disk' };
  if (/^(acked|hinted)/.test(detail)) return { text: `${node} confirms.`, reply: '✓' };
  return { text: `The call to ${node} fails: ${detail.split(':')[kind === 'refusal' ? 1 : 0]?.trim()}.` };
}

/**
 * @param {Take} take
 * @returns {Film}
 */
export function filmOf({ title, node, request, status, trace, outcome, before = {}, after = {}, late = [], lacking }) {
  /** @type {Moment[]} */
  const moments = [];
  const add = (/** @type {number} */ ms, /** @type {string} */ text) => moments.push({ ms, text }) - 1;
  /** @type {Map<Step, Message>} */
  const sent = new Map();
  const waits = spans(trace);
  const actor = actorOf(trace, node);
  let [applied, answered] = [Infinity, 0];
  const steps = trace.filter((s) => s.kind !== 'result');
  const result = trace.find((s) => s.kind === 'result') ?? trace[trace.length - 1];
  /** @type {Message[]} */
  const replies = [];
  const answer = () => {
    if (actor !== node) {
      const moment = add(result.us / 1000, `${actor} sends the result back to ${node}.`);
      replies.push({ from: actor, to: node, word: 'result', first: moment, last: moment, reach: 1 });
    }
    answered = add((result?.us ?? 0) / 1000, `${node} answers you with ${status}${outcome || result?.kind === 'result' ? `: ${outcome || result.detail}` : ''}.`);
  };
  add(0, `You ask ${node} to ${request}.`);
  /** @type {string[]} */
  let receivers = []; // of the messages that leave in the latest moment
  for (const [i, step] of steps.entries()) {
    const [ms, from] = [step.us / 1000, step.kind === 'forward' ? node : actor];
    if (!answered && step.us > result.us) answer();
    if (steps[i - 1]?.kind !== step.kind) receivers = [];
    if (step.kind === 'mint') applied = add(ms, `${actor} stores the value in its own copy.`);
    else if (step.kind === 'repair' && step.node === actor) applied = add(ms, `${actor} repairs its own copy, which is stale.`);
    else if (step.kind in SENDS && step.node !== from) {
      const [word, does] = SENDS[step.kind];
      if (receivers.length) moments.pop();
      receivers.push(step.node);
      const first = add(ms, `${from} ${does(list([...receivers].sort()))}.`);
      sent.set(step, { from, to: step.node, word, first, stores: step.kind === 'send' || step.kind === 'repair',
        ...(step.node === actor ? { last: first, reach: 1 } : { last: 0, reach: UNDER_WAY, fate: 'open' }) });
    } else if (['answer', 'vote', 'refusal'].includes(step.kind)) {
      const { text, reply } = answerOf(step, before);
      const last = add(ms, text);
      const begin = waits.find((w) => w.end === step)?.begin;
      const call = (begin && sent.get(begin)) ?? [...sent.values()].find((m) => m.to === step.node && !m.last);
      Object.assign(call ?? {}, reply ? { last, reach: 2, reply, fate: 'good' } : { last, word: '✕', fate: 'bad' });
    }
  }
  if (!answered) answer();
  const messages = [...sent.values(), ...replies];
  for (const { node: to, ms } of late) {
    const last = add(ms, `The laboratory looks into ${to}, and finds ${after[to]}. Nobody has waited for this copy.`);
    Object.assign(messages.find((m) => m.to === to && m.stores && !m.last) ?? {}, { last, reach: 1, fate: undefined });
  }
  for (const to of lacking?.nodes.filter((name) => name in after) ?? []) add(lacking?.ms ?? 0, `The laboratory looks into ${to}, and still finds ${after[to]}.`);
  for (const message of messages) message.last = message.last || Math.max(answered, message.first);
  messages.push({ from: CLIENT, to: node, word: request.split(' ')[0], first: 0, last: 0, reach: 1 },
    { from: node, to: CLIENT, word: String(status), first: answered, last: answered, reach: 1, fate: status < 500 ? 'good' : 'bad' });
  return { title, node, actor, moments, messages, before, after, applied };
}

/**
 * How far a message has got at a moment of a film.
 * @param {Film} film
 * @param {Message} message
 * @param {number} moment
 */
function progressAt({ moments }, { first, last, reach }, moment) {
  if (moment < first) return 0;
  if (moment >= last) return reach;
  const share = (moments[moment].ms - moments[first].ms) / (moments[last].ms - moments[first].ms || 1);
  return reach * Math.min(Math.max(share, 0.02), 0.98);
}

/**
 * The picture at a position of a film. A position between two whole numbers is between two moments.
 * @param {Film} film
 * @param {number} position  from -1, before the first moment, to the index of the last one
 */
export function pictureAt(film, position) {
  const [earlier, later] = [Math.floor(position), Math.ceil(position)];
  const held = { ...film.before };
  const change = (/** @type {string} */ node) => { held[node] = film.after[node]; };
  if (position >= film.applied) change(film.actor);
  const moving = film.messages.flatMap((message) => {
    const [from, to] = [earlier, later].map((moment) => progressAt(film, message, moment));
    const progress = from + (to - from) * (position - earlier);
    if (message.stores && progress >= 1) change(message.to);
    const stays = message.reach < 1 && message.stores;
    return later >= message.first && (later <= message.last || stays) ? [{ message, progress, over: position >= message.last }] : [];
  });
  return { held: position === film.moments.length - 1 ? film.after : held, moving };
}

/**
 * The longest way that a message goes between a moment and the one before it, in links.
 * @param {Film} film
 * @param {number} moment
 */
export const distanceTo = (film, moment) => Math.max(...film.messages.map((m) => progressAt(film, m, moment) - progressAt(film, m, moment - 1)));
