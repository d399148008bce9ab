// One sending of a request to one node.

import { hasFewConnections, reservePoll } from './browser.js';
import { DunlinError, Unavailable, errorOf, hasType, isHarmless } from './errors.js';
import { Broken, headersOf } from './exchange.js';
import { GOOD, SILENT, WEAK } from './pool.js';
import { Scope, after, afterAwake, now, race, sleep } from './time.js';
import { escape } from './values.js';

const QUIET_FOR = 1000; // without a byte, until the node is probed
const QUIET_WAIT_FOR = 3000; // the same for a read that waits for a change
const SILENT_FOR = 5000; // until an attempt that is not hasty leaves a silent node

// The reasons for which the client abandons an attempt.
export const LATE = 'no answer in time';
export const LEFT = 'the node has stopped serving';

/**
 * @typedef {object} Answer
 * @property {number} status
 * @property {import('./exchange.js').HeaderMap} headers
 * @property {any} json the body; an array for lines of JSON
 * @property {import('./pool.js').Node} node
 */

/**
 * @typedef {object} Plan
 * @property {number} first the time until the first byte of the answer
 * @property {number} pause the time between later bytes
 * @property {number} whole the time for all of the attempt
 * @property {number} wait how long the node may wait for a change
 * @property {boolean} hasty one failed probe is a reason to leave
 * @property {string} [since]
 */

/** Ends itself when the node misses a limit (rule 4), or fails a probe that another node passes (rule 3). */
export class Attempt {
  /**
   * @param {import('./caller.js').Caller} caller
   * @param {import('./pool.js').Node} node
   * @param {import('./call.js').Request} request
   * @param {Plan} plan
   * @param {Scope} signal
   */
  constructor(caller, node, request, plan, signal) {
    this.caller = caller;
    this.node = node;
    this.request = request;
    this.plan = plan;
    this.scope = new Scope(signal).limitAwake(plan.first, LATE);
    this.reads = 0; // of the answer
    this.passedProbe = false; // the latest one of this attempt
    // What a failed attempt leaves for its call:
    this.harmless = false; // it has certainly had no effect
    this.stale = false; // its kept connection was closed
    this.strong = false; // the answer was about a strong key
    this.retryAfter = 0;
    /** @type {unknown} why it was abandoned, if it was */
    this.abandoned = undefined;
  }

  /** @returns {Promise<Answer | DunlinError>} */
  async run() {
    const { url } = this.node;
    const scarce = this.plan.wait > 0 && hasFewConnections(url);
    const endPoll = scarce ? await reservePoll(url) : undefined;
    const wait = scarce && !endPoll ? 0 : this.plan.wait; // the caller then asks once a second
    const quiet = wait ? QUIET_WAIT_FOR : QUIET_FOR;
    const timers = [
      after(this.caller.pool.nodes.length > 1 ? quiet : Infinity, () => this.watchNode(quiet)),
      afterAwake(this.plan.whole, () => this.scope.abort(LATE)),
    ];
    try {
      return this.judge(await this.send(wait));
    } catch (error) {
      if (!(error instanceof Broken)) throw error;
      this.abandoned = this.scope.reason;
      this.harmless = error.unsent;
      this.stale = error.stale;
      if (this.scope.aborted) return new Unavailable(`${url}: ${this.abandoned === LEFT ? LEFT : LATE}`);
      return new Unavailable(`${url}: ${error.message}`);
    } finally {
      endPoll?.();
      timers.forEach((stop) => stop());
      this.scope.abort('the attempt is over'); // ends watchNode
      this.scope.end();
    }
  }

  /** @param {number} wait */
  async send(wait) {
    const { method, path, query, headers, body, session = this.caller.session } = this.request;
    const parameters = parametersOf(query) + parametersOf({ since: this.plan.since, wait: wait ? `${wait}ms` : undefined });
    const sent = session?.toString();
    const reply = await this.caller.pool.transport.send({
      base: this.node.url, target: path + parameters.replace('&', '?'), method, body, scope: this.scope,
      headers: sent ? { ...headers, ...headersOf({ 'Dunlin-Session': sent }) } : headers,
      onBytes: () => {
        this.reads++;
        if (!this.scope.aborted) this.scope.limitAwake(this.plan.pause, LATE);
      },
    });
    const answered = reply.headers.get('Dunlin-Session');
    if (sent && answered) session?.learn(sent, answered);
    return reply;
  }

  /**
   * @param {import('./exchange.js').Reply} reply
   * @returns {Answer | DunlinError}
   */
  judge({ status, headers, text }) {
    const { node } = this;
    if ([301, 302, 303, 307, 308].includes(status)) {
      this.harmless = true;
      return new DunlinError(`${node.url} redirects, and the client does not follow; use the address of a node`);
    }
    const json = parseBody(headers.get('Content-Type') ?? '', text);
    const empty = status === 204 || status === 304;
    const ours = empty || (json !== undefined && (headers.has('Dunlin-Node') || !this.request.writes));
    if ((ours && status < 400) || (status === 404 && hasType(json, 'absent'))) return { status, headers, json, node };

    /** @type {import('./errors.js').Problem} */
    let problem = { detail: text.trim().split('\n', 1)[0].slice(0, 200), ...json, status };
    if (!ours && (status < 400 || status === 404)) { // neither an absent key nor a stored value
      problem = { status: 502, detail: `a proxy or another server has answered ${status}, and no node of Dunlin` };
    }
    this.harmless = isHarmless(problem) && !hasType(problem, 'retry-forgotten');
    this.strong = headers.get('Dunlin-Consistency') === 'strong';
    this.retryAfter = retryAfter(headers.get('Retry-After'));
    return errorOf(problem, node.url);
  }

  /**
   * Probes the node whenever the attempt has been quiet. If all nodes fail their probes, the attempt stays: the cause may be
   * overload, which retries would make worse.
   * @param {number} quiet
   */
  async watchNode(quiet) {
    const { pool } = this.caller;
    const signal = this.scope;
    let seen = 0;
    let alive = now() - quiet; // the node's last sign of life
    while (!signal.aborted) {
      const next = now() + quiet;
      if (this.reads !== seen) {
        seen = this.reads;
        alive = now();
      } else {
        const health = await race([pool.probe(this.node)], Infinity, signal);
        if (health === undefined) return;
        this.passedProbe = health === GOOD;
        if (health !== SILENT) alive = now();
        const hopeless = (this.plan.hasty && health <= WEAK) || now() - alive >= SILENT_FOR;
        if (hopeless && (await pool.anotherIsGood(this.node, signal)) && this.reads === seen) this.scope.abort(LEFT);
      }
      await sleep(next - now(), signal);
    }
  }
}

/**
 * @param {string} type
 * @param {string} text
 * @returns {any} undefined if the body is not JSON
 */
function parseBody(type, text) {
  try {
    if (type.includes('ndjson')) return text.split('\n').filter(Boolean).map((line) => JSON.parse(line));
    return type.includes('json') ? JSON.parse(text) ?? undefined : undefined;
  } catch {
    return undefined;
  }
}

/**
 * @param {Record<string, unknown>} query
 * @returns {string} each parameter that has a value, after an &
 */
function parametersOf(query) {
  let text = '';
  for (const name of Object.keys(query)) {
    const value = query[name];
    if (value !== undefined) text += `&${name}=${escape(value instanceof Uint8Array ? value : String(value))}`;
  }
  return text;
}

/** @param {string | null} header seconds or a date */
function retryAfter(header) {
  const ms = /^\d+$/.test(header ?? '') ? Number(header) * 1000 : Date.parse(header ?? '') - Date.now();
  return ms > 0 ? Math.min(ms, 3600000) : 0;
}
