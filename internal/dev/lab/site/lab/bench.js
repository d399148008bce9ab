// What the steps work with: requests through one node, the faults, and the state of the laboratory.

import { curl, reason, request, root, sleep } from '../api.js';

/** @typedef {{name: string, region?: string, url: string, state: 'running' | 'frozen' | 'stopped'}} LabNode */
/** @typedef {{from: string, to: string, delay_ms: number, cut: boolean}} LabLink */
/** @typedef {import('../api.js').Options} Options */

export const NODES = ['n1', 'n2', 'n3'];

/** @type {Record<string, string>} */
export const CITIES = { n1: 'New York', n2: 'London', n3: 'Tokyo' };

export const lab = Object.assign(new EventTarget(), {
  /** @type {LabNode[]} */
  nodes: [],
  /** @type {LabLink[]} */
  links: [],
});

/** The regions in the order of --regions, each with its nodes. A laboratory without regions has none. */
export const regions = () => [...new Set(lab.nodes.flatMap((n) => n.region ?? []))]
  .map((name) => ({ name, nodes: lab.nodes.filter((n) => n.region === name) }));

/**
 * Calls a route of the laboratory, and keeps the state that it answers with.
 * @param {string} path  below /lab/; the empty one changes nothing
 */
export async function control(path) {
  const answer = await request(`lab/${path}`, { method: path ? 'POST' : 'GET' });
  if (!answer.ok) throw new Error(reason(answer));
  Object.assign(lab, answer.json).dispatchEvent(new Event('change'));
}

/** One run of a step. It collects a curl line for each kind of request that it makes. */
export class Run {
  /**
   * @param {AbortSignal} signal
   * @param {(text: string, ...found: import('../dom.js').Child[]) => void} say  shows what the run does now, and what it has found so far
   */
  constructor(signal, say) {
    this.signal = signal;
    this.say = say;
    /** @type {string[]} */
    this.lines = [];
    this.id = Date.now().toString(36);
    this.keys = 0;
  }

  /**
   * The path of a key that nobody has written.
   * @param {string} bucket
   */
  key(bucket = 'lab') {
    return `kv/${bucket}/${this.id}-${++this.keys}`;
  }

  /** @param {string} path  below /lab/ */
  async fault(path) {
    this.signal.throwIfAborted();
    this.lines.push(curl(`lab/${path}`, { method: 'POST' }, root));
    await control(path);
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
    await this.fault('delay?from=n1&to=n2&rtt=70ms');
    await this.fault('delay?from=n1&to=n3&rtt=150ms');
    await this.fault('delay?from=n2&to=n3&rtt=210ms');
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
