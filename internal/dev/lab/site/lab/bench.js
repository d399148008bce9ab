// What the steps work with: requests through one node, the faults, and the state of the laboratory.

import { curl, reason, request, root, sleep } from '../api.js';
import { duration, list } from '../format.js';

/** @typedef {{disk_stalled?: boolean, clock_offset_seconds?: number}} Ailments */
/** @typedef {{name: string, region?: string, url: string, state: 'running' | 'frozen' | 'stopped', wiped?: boolean} & Ailments} LabNode */
/** @typedef {{from: string, to: string, delay_ms: number, cut: boolean}} LabLink */
/** @typedef {{nodes: LabNode[], links: LabLink[]}} State */
/** @typedef {{name: string, answers: boolean, settled: boolean, keys?: Record<string, string[]>}} Disk  what one node holds of some keys */
/** @typedef {Record<string, string>} Held  a few words for each node about what it holds */
/** @typedef {import('../api.js').Options} Options */
/** @typedef {import('../dom.js').Child} Child */

export const NODES = ['n1', 'n2', 'n3'];

/** @type {Record<string, string>} */
export const CITIES = { n1: 'New York', n2: 'London', n3: 'Tokyo' };

export const lab = Object.assign(new EventTarget(), {
  /** @type {LabNode[]} */
  nodes: [],
  /** @type {LabLink[]} */
  links: [],
  /** @type {Held} */
  held: {},
});

/** The regions in the order of --regions, each with its nodes. A laboratory without regions has none. */
export const regions = () => [...new Set(lab.nodes.flatMap((n) => n.region ?? []))]
  .map((name) => ({ name, nodes: lab.nodes.filter((n) => n.region === name) }));

/** @returns {State} */
export const stateNow = () => ({ nodes: lab.nodes, links: lab.links });

/**
 * One direction between two nodes. It is undefined while nothing disturbs it.
 * @param {State} state
 * @param {string} from
 * @param {string} to
 */
export const way = (state, from, to) => state.links.find((l) => l.from === from && l.to === to);

/**
 * Whether all nodes run, no disk is stalled, and no link is cut.
 * @param {State} state
 */
export const whole = (state) => state.nodes.every((n) => n.state === 'running' && !n.disk_stalled) && !state.links.some((l) => l.cut);

/**
 * The faults in words. The delays between regions are no faults.
 * @param {State} state
 */
export function faultsOf(state) {
  const pairs = state.nodes.flatMap((a, i) => state.nodes.slice(i + 1).map((b) =>
    ({ name: `${a.name}–${b.name}`, near: a.region === b.region, ways: [way(state, a.name, b.name), way(state, b.name, a.name)] })));
  const cut = pairs.filter((p) => p.ways.some((w) => w?.cut)).map((p) => p.name);
  return [
    ...state.nodes.filter((n) => n.state !== 'running').map((n) => `${n.name} is ${n.wiped ? 'wiped' : n.state}`),
    ...state.nodes.filter((n) => n.disk_stalled).map((n) => `the disk of ${n.name} is stalled`),
    ...state.nodes.filter((n) => n.clock_offset_seconds).map((n) => `the clock of ${n.name} is wrong`),
    ...(cut.length ? [`${list(cut)} ${cut.length > 1 ? 'are' : 'is'} cut`] : []),
    ...pairs.filter((p) => p.near && p.ways[0]?.delay_ms).map((p) => `${p.name} takes ${duration(2 * (p.ways[0]?.delay_ms ?? 0))}`)];
}

let changes = 0; // counts the beginnings and ends of requests that change the state

/**
 * Calls a route of the laboratory, and keeps the state that it answers with.
 * @param {string} path  below /lab/; the empty one changes nothing
 */
export async function control(path) {
  const seen = path ? ++changes : changes;
  const answer = await request(`lab/${path}`, { method: path ? 'POST' : 'GET' });
  if (!answer.ok) throw new Error(reason(answer));
  if (path) changes++;
  else if (seen !== changes) return; // this answer may be older than the state that the change has brought
  Object.assign(lab, answer.json).dispatchEvent(new Event('change'));
}

/**
 * Looks into the store of each node. That crosses no link between nodes, and repairs nothing.
 * @param {string[]} keys  of the bucket lab
 * @param {AbortSignal} signal
 * @returns {Promise<Disk[]>}
 */
export async function disks(keys, signal) {
  const answer = await request(`lab/copies?bucket=lab${keys.map((key) => `&key=${encodeURIComponent(key)}`).join('')}`, { signal });
  if (!answer.ok) throw new Error(reason(answer));
  return answer.json.nodes;
}

/**
 * The values that a node holds of a key; undefined if it has no copy.
 * @param {Disk} disk
 * @param {string} key
 */
export const valuesOf = (disk, key) => new Map(Object.entries(disk.keys ?? {})).get(key);

/**
 * @param {Disk[]} all
 * @param {string} key
 * @returns {Held} It lacks the nodes that do not answer.
 */
export const heldOf = (all, key) => Object.fromEntries(all.filter((d) => d.answers).map((d) =>
  [d.name, valuesOf(d, key)?.map((v) => `“${v}”`).sort().join(' + ') || 'nothing']));

/**
 * Shows on the map what the nodes hold now.
 * @param {Held} held
 */
export const showHeld = (held) => Object.assign(lab, { held }).dispatchEvent(new Event('change'));

/** One run of a step. It collects a curl line for each kind of request that it makes, and knows which faults are its own. */
export class Run {
  /**
   * @param {AbortSignal} signal
   * @param {(text: string, ...found: Child[]) => void} say  shows what the run does now, and what it has found so far
   */
  constructor(signal, say) {
    this.signal = signal;
    this.say = say;
    /** @type {string[]} */
    this.lines = [];
    this.id = Date.now().toString(36);
    this.keys = 0;
    /** The state that the reader has made. */
    this.before = stateNow();
    /** @type {Map<string, () => boolean>} Each route ends a fault of this run, with the test whether that fault is still there. */
    this.cures = new Map();
    /** @type {(State & {held: Held}) | undefined} The state that has produced the result. */
    this.scene = undefined;
    /** @type {import('./film.js').Film[]} */
    this.films = [];
  }

  /** Keeps the present state for the map beside the result. Only the first call counts. */
  keepScene() {
    this.scene = this.scene ?? { ...stateNow(), held: lab.held };
  }

  /** A key that nobody has written. */
  name() {
    return `${this.id}-${++this.keys}`;
  }

  /**
   * The path of a key that nobody has written.
   * @param {string} bucket
   */
  key(bucket = 'lab') {
    return `kv/${bucket}/${this.name()}`;
  }

  /** @param {string} path  below /lab/ */
  async order(path) {
    this.signal.throwIfAborted();
    this.lines.push(curl(`lab/${path}`, { method: 'POST' }, root));
    await control(path);
  }

  /**
   * Delays a link, unless the reader has delayed it.
   * @param {string} from
   * @param {string} to
   * @param {number} rtt  milliseconds
   */
  async delay(from, to, rtt) {
    if (way(this.before, from, to)?.delay_ms) return;
    this.cures.set(`delay?from=${from}&to=${to}&rtt=0`, () => way(lab, from, to)?.delay_ms === rtt / 2);
    await this.order(`delay?from=${from}&to=${to}&rtt=${rtt}ms`);
  }

  /**
   * Cuts links, and returns the function that heals them. Only steps that need a whole cluster cut, so no cut of the reader ends.
   * @param {string} sides  the query of /lab/cut
   */
  async cut(sides) {
    const cure = `heal?${sides}`;
    this.cures.set(cure, () => true);
    await this.order(`cut?${sides}`);
    return async () => {
      await this.order(cure);
      this.cures.delete(cure);
    };
  }

  /**
   * @param {string} node
   * @param {'kill' | 'wipe'} how
   */
  async stop(node, how) {
    await this.order(`nodes/${node}/${how}`);
    this.cures.set(`nodes/${node}/start`, () => lab.nodes.some((n) => n.name === node && n.state === 'stopped'));
  }

  /** Ends the faults of this run. Those of the reader stay. */
  async tidy() {
    for (const [path, needed] of this.cures) if (needed()) await control(path);
  }

  /**
   * Sends a request to one node. `ms` is how long the node took, without the browser's share.
   * @param {string} node
   * @param {string} path
   * @param {Options & {show?: boolean}} options  show: add the request to the curl lines
   */
  async send(node, path, { show, ...options } = {}) {
    if (show) this.lines.push(curl(path, options, lab.nodes.find((n) => n.name === node)?.url));
    const answer = await request(`lab/via/${node}/${path}`, { ...options, signal: this.signal });
    return { ...answer, ms: Number(answer.headers.get('Server-Timing')?.split('dur=')[1]) };
  }

  /**
   * Is send for a request that must succeed.
   * @param {Parameters<Run['send']>} args
   */
  async must(...args) {
    const answer = await this.send(...args);
    if (!answer.ok && answer.status !== 300) throw new Error(`${args[0]} answered ${reason(answer)}`);
    return answer;
  }

  /**
   * Repeats a request for up to a minute, until it succeeds.
   * @param {Parameters<Run['send']>} args
   */
  async insist(...args) {
    for (const end = Date.now() + 60 * 1000; Date.now() < end; await sleep(250, this.signal)) {
      const answer = await this.send(args[0], args[1], { ...args[2], show: false });
      if (answer.status === 200 || answer.status === 204 || answer.status === 300) return answer;
    }
    return this.must(...args);
  }

  /** Waits until each node reaches all others. */
  async connected() {
    await Promise.all(lab.nodes.map(({ name }) => this.insist(name, `kv/lab/connected-${name}?w=all&replace=true&timeout=2s`, { method: 'PUT', body: name })));
  }

  /** Puts the nodes in three cities. */
  async cities() {
    this.say('Moving the nodes to New York, London and Tokyo…');
    await this.delay('n1', 'n2', 70);
    await this.delay('n1', 'n3', 150);
    await this.delay('n2', 'n3', 210);
  }

  /**
   * Gives a bucket its properties, and waits until all nodes use them.
   * @param {string} name
   * @param {object} properties
   */
  async bucket(name, properties) {
    const options = { method: 'PUT', body: JSON.stringify(properties), headers: { 'Content-Type': 'application/json' } };
    this.lines.push(curl(`buckets/${name}`, options, lab.nodes[0].url));
    await this.insist('n1', `buckets/${name}`, options);
    await Promise.all(lab.nodes.map((node) => this.insist(node.name, `kv/${name}?limit=1`)));
  }
}

/** @param {number[]} values */
export const median = (values) => [...values].sort((a, b) => a - b)[values.length >> 1];
