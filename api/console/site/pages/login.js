import { setToken, token } from '../api.js';
import { cluster } from '../cluster.js';
import { card, command, field, form, h, notice, put } from '../dom.js';

/** The nodes of `dunlin dev` are open, and listen on loopback. */
const mayBeDev = () => cluster.members.some((m) => m.access === 'open' && m.addresses?.http.startsWith('127.0.0.1:'));

/** The form that takes a token. */
export function login() {
  const input = h('input', { id: 'token', type: 'password', required: true, autocomplete: 'off', placeholder: 'dnl_…', class: 'wide' });
  const refusal = h('div', {}, token() && notice('bad', 'The node does not accept this token here. It may be unknown, expired or revoked.'));
  const submit = () => {
    const text = input.value.trim();
    if (!/^[!-~]+$/.test(text)) return put(refusal, notice('bad', 'A token has only ASCII letters, digits and signs, and no spaces.'));
    setToken(text);
    return location.reload();
  };
  return card('Log in', 'The token stays in this tab, and is forgotten when you close it.',
    form(submit, field('Token', input), h('button', { class: 'primary' }, 'Log in')), refusal,
    h('p', { class: 'note' }, 'With the cluster’s secret in DUNLIN_SECRET_FILE, this prints a token for five minutes:'),
    command('dunlin token operator'),
    mayBeDev() && [
      h('p', { class: 'note' }, 'The nodes of a plain dunlin dev have no secret. Stop dev, and start it again like this. It keeps its data, and prints a token.'),
      command("dunlin dev -- sh -c 'dunlin token operator && exec cat'")]);
}
