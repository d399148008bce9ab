// The values of a key, and the form that changes them. A new reading never replaces what the user has typed.

import { timeline } from '../chart.js';
import { regional } from '../cluster.js';
import { command, field, form, h, notice, put } from '../dom.js';
import { bytes, clock, count } from '../format.js';
import { decode, folderOf, label } from './names.js';
import { isStrong, write } from './store.js';
import { bytesOf, fromDraft, isJSON, jsonError, misfit, obstacle, toDraft, valueBox } from './value.js';

/** @typedef {import('./value.js').Value} Value */
/** @typedef {import('./value.js').Properties} Properties */
/** @typedef {import('./store.js').Reading} Reading */
/** @typedef {import('./store.js').Target} Target */

const TEXT = 'text/plain; charset=utf-8';
const LARGEST = 8 << 20; // no node takes a larger value

/** @param {Value[]} values */
const newest = (values) => [...values].sort((a, b) => Date.parse(a.modified) - Date.parse(b.modified)).pop();

/** @param {Properties} p */
const propertiesOf = ({ content_type, content_encoding, expires }) => ({ content_type, content_encoding, expires });

/**
 * The properties that a new value takes over. Siblings give it the type of the newest, and the expiry that comes last.
 * @param {Value[]} values
 * @returns {Properties | undefined}
 */
function inherited(values) {
  const like = newest(values);
  const ends = values.map((v) => v.expires ?? '').sort((a, b) => Date.parse(a) - Date.parse(b));
  return like && { ...propertiesOf(like), expires: ends.includes('') ? undefined : ends.pop() };
}

/** @param {Value} v */
const holdsJSON = (v) => isJSON(v) || (!obstacle(v) && /^\s*[[{]/.test(v.value) && !jsonError(bytesOf(v)));

/**
 * The text with which an edit begins. Joined JSON would be invalid, so such a merge begins with the newest sibling.
 * @param {Value[]} values
 */
function firstDraft(values) {
  if (values.some(obstacle)) return '';
  return (values.some(holdsJSON) ? [/** @type {Value} */ (newest(values))] : values).map(toDraft).join('\n');
}

/**
 * What the user should know before these values are replaced or deleted.
 * @param {Target} t
 * @param {Reading} seen
 */
const risks = (t, seen) => [
  isStrong(t) && seen.values[0]?.expires && 'This key may be a lock. If so, its holder loses it.',
  seen.degraded && 'Too few replicas have answered, so the key may have a newer value.'];

/**
 * @param {Target} t
 * @param {Reading} seen
 */
function readingNotice(t, { values, failure, alone, degraded }) {
  if (alone) return [notice('bad', failure), notice('warn', 'This is the copy of one remaining replica, so it may be out of date. The form returns with the quorum.')];
  if (failure) return [notice('bad', failure), isStrong(t) && h('p', { class: 'note' }, 'A strong bucket shows a value only if a majority of its replicas answers.')];
  if (degraded) return notice('warn', 'Fewer replicas have answered than R. This is what the remaining ones hold, so it may be out of date.');
  return values.length > 1 && notice('warn', `${values.length} siblings: their writers had not seen each other’s values. Keep one, or merge them below.`);
}

/**
 * @param {import('./store.js').Result} result
 * @param {boolean} deletes
 */
function resultNotice({ ok, stale, unknown, reason }, deletes) {
  if (ok) return notice('good', `${deletes ? 'Deleted' : 'Written'} at ${clock(Date.now())}.`);
  if (stale) return notice('warn', `Nothing was ${deletes ? 'deleted' : 'written'}, because the key had changed. Look at its present value, and try again.`);
  return notice('bad', unknown && `The ${deletes ? 'delete' : 'write'} was not confirmed, but it may still take effect. `, reason);
}

/** @param {Target} t */
function controls(t) {
  const words = regional() ? ['one', 'local', 'quorum', 'each', 'all'] : ['one', 'quorum', 'all'];
  return {
    text: h('textarea', { id: 'text', rows: 5, spellcheck: 'false', class: 'wide' }),
    type: h('input', { id: 'type', class: 'wide', spellcheck: 'false', disabled: Boolean(t.properties.type) }),
    ttl: h('input', { id: 'ttl', size: 12, title: 'A lifetime such as 30m or 24h, or none' }),
    w: h('select', { id: 'w', disabled: isStrong(t) },
      h('option', { value: '' }, `${t.properties.w} (bucket)`), words.map((word) => h('option', {}, word))),
    file: h('input', { id: 'file', type: 'file', hidden: true }),
  };
}

/**
 * @param {Target} t
 * @param {() => Promise<void>} reload  reads the key, and calls show
 */
export function editor(t, reload) {
  const { text, type, ttl, w, file } = controls(t);
  const [shown, hint, outcome] = [h('div', { id: 'values', class: 'stack' }), h('div', { id: 'hint' }), h('div', { id: 'outcome', class: 'stack', 'aria-live': 'polite' })];
  const title = h('span');
  const textField = h('label', { class: 'field' }, title, text);
  const submit = h('button', { id: 'write', class: 'primary' });
  const upload = h('button', { id: 'upload', type: 'button', click: () => file.click() });
  const remove = h('button', { id: 'delete', type: 'button', class: 'danger', click: () => send({}, ['Delete this key?']) }, 'Delete');
  const panel = h('div', { class: 'stack editor', hidden: true }, hint, textField,
    h('div', { class: 'row' }, field('Content type', type), field('Lifetime', ttl), field('W', w)), form(writeDraft, submit, upload, remove, file));
  /** @type {Reading} The latest reading. */
  let seen;
  /** @type {Reading} The reading from which the draft came. */
  let basis;
  let clean = ''; // the text that needs no write
  let busy = false;
  const edited = () => text.value !== clean;
  const refuse = (/** @type {string} */ why) => put(outcome, notice('bad', `Nothing was written. ${why}`));

  /**
   * Asks if there is a question or a risk, and then changes the key.
   * @param {import('./store.js').Change} change
   * @param {(string | false | undefined)[]} questions
   */
  async function send(change, questions) {
    const asked = [...questions, ...risks(t, seen)].filter(Boolean);
    if (busy || (asked.length && !confirm(asked.join('\n\n')))) return;
    busy = true;
    const draft = text.value;
    put(outcome, notice('plain', 'Waiting for the replicas…'));
    const result = await write(t, seen, { ...change, w: w.value });
    if (result.ok) type.value = ttl.value = '';
    if (result.ok) clean = draft;
    await reload();
    busy = false;
    put(outcome, resultNotice(result, !change.content), result.trace && timeline(result.trace), result.line && command(result.line));
  }

  /**
   * @param {Uint8Array} content
   * @param {string} firstType  the content type of a new key
   * @param {boolean} typed
   * @param {(string | false)[]} questions
   */
  function replace(content, firstType, typed, questions) {
    const like = inherited(seen.values) ?? { content_type: firstType };
    like.content_type = t.properties.type ? 'application/json' : type.value.trim() || like.content_type;
    const why = /[^ -~]/.test(like.content_type) ? 'A content type has only ASCII characters.' : misfit(content, like, typed);
    if (why) return refuse(why);
    return send({ content, like, ttl: ttl.value.trim() }, [...questions,
      !content.length && 'The new value is empty. Write it?',
      seen.values.some(holdsJSON) && Boolean(jsonError(content)) && !like.content_encoding && 'The key holds JSON, but the new value is not valid JSON. Write it?']);
  }

  function writeDraft() {
    const { values } = seen;
    const unchanged = values.length > 0 && !edited();
    if (unchanged && values.some(obstacle) && values.length > 1) return refuse('Keep one of the siblings, or replace them with a file.');
    if (unchanged && values.length === 1) {
      if (type.value.trim() || ttl.value.trim()) return replace(bytesOf(values[0]), TEXT, false, []);
      return put(outcome, notice('plain', 'Nothing was written, because you have changed nothing.'));
    }
    const origin = newest(basis.values);
    if (!values.length && origin?.expires && !ttl.value.trim()) return refuse('The value that you edited is gone, and so is its expiry. Give a lifetime, or none.');
    return replace(fromDraft(text.value, origin), origin?.content_type ?? TEXT, true, [
      basis.etag !== seen.etag && 'The key has changed since you began to edit. Replace what it holds now?',
      values.length > 1 && `Replace all ${values.length} siblings with the merged value?`]);
  }

  /**
   * @param {File} chosen
   * @param {Uint8Array} content
   */
  function writeFile(chosen, content) {
    const like = inherited(seen.values);
    const old = seen.values.length > 1 ? `all ${seen.values.length} siblings` : 'the value';
    const as = [type.value.trim() || like?.content_type, like?.content_encoding].filter(Boolean).join(', packed with ');
    return replace(content, chosen.type || (decode(content) === null ? 'application/octet-stream' : TEXT), false,
      [Boolean(like) && `Replace ${old} with ${chosen.name} (${bytes(content.length)})? It is stored as ${as}.`]);
  }

  file.addEventListener('change', async () => {
    const [chosen] = file.files ?? [];
    if (!chosen) return;
    const content = chosen.size > LARGEST ? null : await chosen.arrayBuffer().catch(() => null);
    file.value = ''; // the same file can be chosen again
    if (!content) refuse(`The file cannot be read, or is larger than ${bytes(LARGEST)}.`);
    else await writeFile(chosen, new Uint8Array(content));
  });

  /** @param {Value} v */
  const keepButton = (v) => h('button', {
    class: 'keep',
    click: () => send({ content: bytesOf(v), like: propertiesOf(v) }, [`Keep this value, and delete ${count(seen.values.length - 1, 'other sibling')}?`]),
  }, 'Keep only this one');

  function drawForm() {
    const { values } = seen;
    const like = inherited(values);
    const why = values.map(obstacle).find(Boolean);
    textField.hidden = Boolean(why) && !edited();
    put(hint, basis.etag !== seen.etag && notice('warn', 'The key has changed since you began to edit. Your text is still here.'),
      why && h('p', { class: 'note' }, `The form cannot edit ${values.length > 1 ? 'one of the siblings' : 'this value'}, because ${why}. Download it, and replace it with a file.`));
    put(title, values.length > 1 ? 'Merged value' : 'New value');
    put(submit, textField.hidden ? 'Set type or lifetime' : values.length > 1 ? 'Write the merge' : 'Write');
    submit.classList.toggle('primary', !textField.hidden);
    upload.classList.toggle('primary', textField.hidden);
    put(upload, like ? 'Replace with a file…' : 'Write a file…');
    remove.hidden = !like;
    type.placeholder = (like ?? newest(basis.values))?.content_type ?? TEXT;
    ttl.placeholder = like?.expires ? `until ${clock(like.expires)}` : (!like && t.properties.ttl) || 'none';
  }

  /** @param {Reading} reading */
  function show(reading) {
    const same = seen && ['etag', 'failure', 'alone', 'degraded'].every((name) => Object(seen)[name] === Object(reading)[name]);
    seen = reading;
    const { values, failure } = reading;
    if (!failure && (!edited() || (text.value && text.value === firstDraft(values)))) {
      basis = reading;
      clean = firstDraft(values);
      if (edited()) text.value = clean;
    }
    panel.hidden = Boolean(failure);
    if (!failure) drawForm();
    if (same) return; // a selection in the value stays
    const name = label(t.key.slice(folderOf(t.key).length)) || 'value';
    put(shown, readingNotice(t, reading),
      h('div', { class: 'values' }, values.map((v) => valueBox(v, name, values.length > 1 && !failure && keepButton(v)))),
      !values.length && (!failure || reading.alone) && h('p', { class: 'nothing' }, failure || reading.degraded ? 'No value was found.' : 'The key has no value.'));
  }

  return { parts: [shown, panel, outcome], show };
}
