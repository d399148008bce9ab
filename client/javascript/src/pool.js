// The health of each node, and the choice among them. The numbers of the rules are those of ../../DESIGN.md.

import { Broken } from './exchange.js';
import { Scope, now, race } from './time.js';

// What a client knows about a node. Requests go to the nodes with the highest health.
export const SILENT = 0; // it does not answer
export const WEAK = 1; // it answers, but is not ready or reaches no majority
export const DOUBTED = 2; // it has answered a request with a failure, and has passed no probe since
export const GOOD = 3;

const PROBE_LIMIT = 1000; // for the answer, and between two probes of a node
const PROBE_STAGGER = 250; // until the next node is probed, too
const FRESH_FOR = 5000; // a node that has served or passed a probe gets writes without a probe for this long
const FIRST_AVOID = 1000; // until an avoided node is probed
const LONGEST_AVOID = 8000; // the pause between probes doubles up to this
const STALL_AVOID = 30000; // for a node that passes probes and does not answer requests
const TROUBLED_FOR = 10000; // after a failure, a node does not count as spare

/** @typedef {{began: number, health?: number, done: Promise<number>}} Probe Its health is undefined until it is done. */

export class Node {
  /** @param {string} url */
  constructor(url) {
    this.url = url;
    this.health = GOOD;
    this.confirmed = -Infinity; // when it last served or passed a probe
    this.failed = -Infinity; // when it last failed a request or a probe
    this.notBefore = -Infinity; // retries wait until then
    this.pause = 0; // between two probes while it is avoided
    this.probeAt = -Infinity; // the next of these probes
    this.stalledUntil = -Infinity; // until then, a good probe does not readmit it
    /** @type {Probe | undefined} the latest one */
    this.probe = undefined;
  }

  /** The health, lowered while a probe is overdue. */
  rank() {
    const overdue = this.probe && this.probe.health === undefined && now() - this.probe.began >= PROBE_STAGGER;
    return overdue ? Math.min(this.health, DOUBTED) : this.health;
  }

  /**
   * Lowers the health, and plans the next probe (rule 7).
   * @param {number} health
   */
  avoid(health) {
    if (this.health === GOOD || now() >= this.probeAt) {
      this.pause = Math.min(Math.max(2 * this.pause, FIRST_AVOID), LONGEST_AVOID);
      this.probeAt = now() + this.pause;
    }
    this.health = health;
    this.failed = now();
  }

  /**
   * Records that an attempt has failed.
   * @param {number} health the most that the node deserves
   * @param {number} rest how long retries must leave it alone
   */
  fail(health, rest = 0) {
    this.failed = now();
    if (health < GOOD) this.avoid(Math.min(health, this.health));
    this.notBefore = Math.max(this.notBefore, now() + rest);
  }

  /** Records that the node passes probes and does not answer requests. */
  stall() {
    this.health = DOUBTED;
    this.stalledUntil = this.probeAt = now() + STALL_AVOID;
  }

  served() {
    if (this.health !== GOOD) return;
    this.confirmed = now();
    this.pause = 0;
  }
}

export class Pool {
  /**
   * @param {string[]} urls
   * @param {import('./transport.js').Transport} transport
   * @param {Scope} closed
   */
  constructor(urls, transport, closed) {
    this.nodes = urls.map((url) => new Node(url));
    this.transport = transport;
    this.closed = closed;
    this.turn = 0; // the node that a new call prefers
  }

  /**
   * The nodes, the best first. Among equals, the order is that of the URLs.
   * @param {number} start
   */
  sorted(start) {
    const time = now();
    const rest = (/** @type {Node} */ node) => Math.max(node.notBefore - time, 0);
    return [...this.nodes.slice(start), ...this.nodes.slice(0, start)].sort((a, b) => b.rank() - a.rank() || rest(a) - rest(b));
  }

  /** @param {Node} node */
  after(node) {
    return (this.nodes.indexOf(node) + 1) % this.nodes.length;
  }

  /**
   * The nodes for a call's next attempt, the best first. Also begins the probes that are due.
   * @param {Node} [previous] of the call's last attempt
   */
  order(previous) {
    const order = this.sorted(previous ? this.after(previous) : this.turn);
    const best = order[0];
    if (!previous) this.turn = this.after(best);
    for (const node of order) {
      const avoided = node.health !== GOOD && (best.health !== GOOD || now() >= node.probeAt);
      const inUse = node === best && node.probe && now() - node.probe.began >= FRESH_FOR; // a cut-off node goes on serving r=1
      if (order.length > 1 && (avoided || inUse)) this.probe(node);
    }
    return order;
  }

  /**
   * The node for an attempt. Probes first if a wrong choice would cost more than a retry (rule 2).
   * @param {Node[]} order
   * @param {{writes?: boolean, once?: boolean, probe?: boolean}} request
   * @param {Scope} signal
   */
  async choose(order, request, signal) {
    const best = order[0];
    const known = request.writes ? now() - best.confirmed < FRESH_FOR : best.confirmed > -Infinity;
    // If the best node is avoided, order has begun the probes of all.
    if (order.length === 1 || (!request.once && !request.probe && (known || best.health !== GOOD))) return best;
    return (await this.first(order, (node) => node.health === GOOD, signal)) ?? this.sorted(this.nodes.indexOf(best))[0];
  }

  /**
   * Probes the nodes, each a little later than the one before, and returns the first that fits after its probe.
   * @param {Node[]} order
   * @param {(node: Node) => boolean} fits
   * @param {Scope} signal
   */
  async first(order, fits, signal) {
    const left = [...order];
    /** @type {Map<Node, Promise<Node>>} */
    const pending = new Map();
    while (!signal.aborted && left.length + pending.size > 0) {
      const next = left.shift();
      if (next) pending.set(next, this.probe(next).then(() => next));
      const probed = await race(pending.values(), next ? PROBE_STAGGER : Infinity, signal);
      if (probed && fits(probed)) return probed;
      if (probed) pending.delete(probed);
    }
    return undefined;
  }

  /**
   * Whether another node passes a probe.
   * @param {Node} node
   * @param {Scope} signal
   */
  async anotherIsGood(node, signal) {
    const others = this.sorted(this.after(node)).filter((other) => other !== node);
    return Boolean(await this.first(others, (other) => other.health === GOOD || other.probe?.health === GOOD, signal));
  }

  /**
   * Whether another node has not failed lately. A failure of this node then says nothing about the cluster.
   * @param {Node} node
   */
  hasSpare(node) {
    return this.nodes.some((other) => other !== node && other.health === GOOD && now() - other.failed > TROUBLED_FOR);
  }

  /**
   * The result of the node's current probe, which all calls share (rule 1).
   * @param {Node} node
   * @returns {Promise<number>}
   */
  probe(node) {
    const old = node.probe;
    if (old && (old.health === undefined || now() - old.began < PROBE_LIMIT)) return old.done;
    /** @type {Probe} */
    const probe = {
      began: now(),
      done: this.ask(node).then((health) => {
        if (health !== GOOD) {
          node.avoid(health);
        } else if (node.health === GOOD || (probe.began >= node.failed && now() >= node.stalledUntil)) {
          node.health = GOOD;
          node.confirmed = now();
        }
        return (probe.health = health);
      }),
    };
    node.probe = probe;
    return probe.done;
  }

  /**
   * Whether any node passes a new probe.
   * @param {import('./call.js').CallOptions} options
   */
  async anyIsGood({ signal, timeoutMs = Infinity }) {
    const scope = new Scope(signal).limit(timeoutMs);
    const passes = async (/** @type {Node} */ node) => (await this.ask(node, scope)) === GOOD || Promise.reject();
    const good = await Promise.any(this.nodes.map(passes)).catch(() => false);
    scope.end();
    signal?.throwIfAborted();
    return good;
  }

  /**
   * @param {Node} node
   * @param {Scope} [signal]
   */
  async ask(node, signal) {
    const scope = new Scope(this.closed, signal).limitAwake(PROBE_LIMIT, 'no answer to the probe');
    const send = () => this.transport.send({ base: node.url, target: '/readyz?quorum=true&filled=false', method: 'GET', scope });
    try {
      const { status } = await send().catch((error) => (error instanceof Broken && error.stale ? send() : Promise.reject(error)));
      return status < 500 ? GOOD : WEAK; // a proxy may hide the path
    } catch {
      return SILENT;
    } finally {
      scope.end();
    }
  }
}
