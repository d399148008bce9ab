import { curl, live, reason, request, token } from '../api.js';
import { badge, card, command, h, notice, put, refresh, table } from '../dom.js';
import { clock, list } from '../format.js';
import { login } from './login.js';

/** @typedef {{id: string, created: string, expires: string | null, revoked: boolean}} Token */
/** @typedef {{name: string, read: string[] | null, write: string[] | null, admin: string[] | null, tokens: Token[] | null}} User */

/** @param {Token} t */
function stateOf(t) {
  if (t.revoked) return badge('plain', 'revoked');
  if (t.expires && Date.parse(t.expires) < Date.now()) return badge('plain', 'expired');
  return badge('good', t.expires ? `valid until ${clock(t.expires)}` : 'valid');
}

/** @param {import('../api.js').Answer} answer  to a change */
function outcomeOf(answer) {
  if (!answer.ok) return notice('bad', reason(answer));
  const { nodes, missing, token: made } = answer.json;
  return [
    notice('good', `The change holds on ${list(nodes)}.`),
    missing?.length > 0 && notice('warn', `${list(missing)} did not confirm it, and will learn of it from another node.`),
    made && [h('p', { class: 'note' }, 'Copy the token now. Nodes store only its hash.'), command(made)]];
}

/** @type {import('../app.js').Page} */
export async function usersPage(main, _query, signal) {
  if (!token()) return put(main, notice('plain', 'Only an admin of all buckets may see users and tokens, even on a node that requires no login.'), login());
  const [users, outcome] = [h('div'), h('div', { id: 'outcome', 'aria-live': 'polite' })];
  const change = async (/** @type {string} */ method, /** @type {string} */ path) => {
    const answer = await request(path, { method, signal });
    await load();
    put(outcome, outcomeOf(answer), command(curl(path, { method })));
  };
  const row = (/** @type {User} */ u) => {
    const tokens = `access/users/${encodeURIComponent(u.name)}/tokens`;
    const revoke = (/** @type {Token} */ t) => () => confirm(`Revoke token ${t.id} of ${u.name}? This cannot be undone.`) && change('DELETE', `${tokens}/${t.id}`);
    return [h('b', {}, u.name), ...[u.read, u.write, u.admin].map((patterns) => h('code', {}, patterns?.join(' '))),
      [...(u.tokens ?? []).map((t) => h('div', { class: 'token' }, h('code', {}, t.id), stateOf(t),
        !t.revoked && h('button', { class: 'quiet', click: revoke(t) }, 'Revoke'))),
      h('button', { id: `token-${u.name}`, class: 'quiet', click: () => change('POST', tokens) }, 'New token')]];
  };
  const load = async () => {
    const answer = await request('access/users', { signal });
    refresh(users, answer.ok ? table(['User', 'Reads', 'Writes', 'Manages', 'Tokens'], answer.json.users.map(row)) : notice('bad', reason(answer)));
  };
  await live(5000, load, signal);
  return put(main, card('Users', 'dunlin user add makes a user, and dunlin user set changes its rights.', users, outcome, command(curl('access/users'))));
}
