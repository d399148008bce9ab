// Requests of the pages Key and Buckets. Each of them gets JSON from a node.

import { reason, request, sleep } from '../api.js';
import { notice, refresh } from '../dom.js';

/** The milliseconds between an answer and the next look. */
export const PAUSE = 2000;

/**
 * Sends a request. A success without JSON is a proxy's login page, so the node has not answered.
 * @param {string} path
 * @param {import('../api.js').Options} options
 */
export async function ask(path, options) {
  const answer = await request(path, options);
  return answer.ok && !answer.json ? { ...answer, ok: false, status: 0 } : answer;
}

/**
 * Draws an answer. Until one comes, it shows each failure, and asks again unless the request itself is at fault.
 * @param {HTMLElement} parent
 * @param {string} path
 * @param {AbortSignal} signal
 * @param {(json: any) => Promise<void> | void} draw
 * @returns {Promise<void>}
 */
export async function drawAnswer(parent, path, signal, draw) {
  const answer = await ask(path, { signal });
  if (answer.ok) return draw(answer.json);
  if (!answer.status || answer.status >= 500) sleep(PAUSE, signal).then(() => drawAnswer(parent, path, signal, draw));
  return refresh(parent, notice('bad', reason(answer)));
}
