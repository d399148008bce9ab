// The keys of a bucket as folders. In a bucket with a feed, the page follows the changes.

import { curl, every, sleep } from '../api.js';
import { badge, card, command, field, form, h, notice, refresh, table } from '../dom.js';
import { clock, count, list } from '../format.js';
import { PAUSE } from './ask.js';
import { feedPath, follower } from './feed.js';
import { entryOf, keyOf, listingPath, listPage } from './listing.js';
import { folderOf, go, nameField, nameOf, trail, withNames } from './names.js';
import { isText } from './value.js';

/** @typedef {import('./listing.js').Place} Place */
/** @typedef {import('./listing.js').Page} Page */

const PREVIEW = 120; // characters of a value
const LATEST = 10; // changes that are shown

/** @param {any} listed  a key of a listing with values, or a change */
function preview(listed) {
  if (listed.problem) return badge('bad', listed.problem.detail);
  if (listed.siblings) return badge('warn', count(listed.siblings.filter((/** @type {any} */ s) => !s.deleted).length, 'sibling'));
  if (listed.deleted) return badge('plain', 'deleted or expired');
  if (!isText(listed)) return badge('plain', listed.content_type.split(';')[0]);
  return h('code', { class: 'preview' }, listed.value.slice(0, PREVIEW), listed.value.length > PREVIEW && '…');
}

/**
 * The fragment of another page of the same folder, or of another folder.
 * @param {Place} place
 * @param {Record<string, string | false>} parameters
 */
const fragment = ({ bucket, prefix, flat }, parameters) => withNames('#/buckets', { bucket, prefix, flat: flat && 'true', ...parameters });

/**
 * @param {Place} place
 * @param {string} key
 */
const relative = ({ prefix, flat }, key) => nameOf((!flat && key.slice(folderOf(prefix).length)) || key);

/**
 * @param {Place} place
 * @param {string} key
 */
const keyLink = (place, key) => h('a', { class: 'key', href: withNames('#/key', { bucket: place.bucket, key }) }, relative(place, key));

/**
 * @param {Place} place
 * @param {Page} page
 */
function drawPage(place, { entries, after, next, failure }) {
  if (failure) return [notice('bad', failure)];
  const rows = entries.map(({ name, folder, listed }) => (folder
    ? [h('a', { class: 'folder', href: fragment(place, { prefix: name }) }, relative(place, name)), '', '']
    : [keyLink(place, name), listed ? preview(listed) : '–', listed?.modified ? [clock(listed.modified), listed.expires && h('small', {}, `expires ${clock(listed.expires)}`)] : '']));
  const link = (/** @type {string} */ id, /** @type {string} */ text, /** @type {string} */ href) => (href ? h('a', { id, href }, text) : h('span', {}, text));
  return [
    rows.length ? table(['Name', 'Value', 'Modified#'], rows) : h('p', { class: 'nothing' }, after || next ? 'This page has no keys.' : 'No keys.'),
    (after || next) && h('p', { class: 'pager' },
      link('first', '« First', after && fragment(place, {})),
      link('previous', '‹ Previous', after && fragment(place, entries.length ? { before: entries[0].name } : { last: 'true' })),
      link('next', 'Next ›', next && fragment(place, { after: next })),
      link('last', 'Last »', next && fragment(place, { last: 'true' })))];
}

/**
 * Puts a change into a page. It returns false if only a new listing can show the change.
 * @param {Place} place
 * @param {Page} page
 * @param {any} change
 */
function apply(place, page, change) {
  const { name, folder } = entryOf(place, keyOf(change));
  if (name <= page.after || (page.next && name > page.next)) return true;
  const entry = page.entries.find((e) => e.name === name);
  if (entry && !folder && !change.deleted) entry.listed = change;
  return Boolean(entry) !== Boolean(change.deleted);
}

/**
 * @param {Place} place
 * @param {import('./feed.js').News} news
 * @param {{change: any, time: number}[]} latest
 * @param {number} gap  when changes were last skipped, or 0
 */
const drawChanges = (place, { failure, missing }, latest, gap) => [
  failure ? notice('bad', `The page cannot follow the changes, so its keys may be out of date. ${failure}`)
    : missing.length ? notice('warn', `${list(missing)} did not answer, so some changes may come late.`) : h('p', {}, badge('good', 'live')),
  gap > 0 && h('p', { class: 'note' }, `The page skipped some changes at ${clock(gap)}, and listed the keys again.`),
  latest.length ? h('ol', { class: 'latest' }, latest.map(({ change, time }) =>
    h('li', {}, keyLink(place, keyOf(change)), h('small', {}, new Date(time).toLocaleTimeString('en-GB')), h('div', {}, preview(change)))))
    : !failure && h('p', { class: 'nothing' }, 'No key has changed since you opened the page.')];

/** @param {Place} place */
function search(place) {
  const prefix = nameField('Prefix', place.prefix, { id: 'prefix', type: 'search' });
  const flat = h('input', { id: 'flat', type: 'checkbox', checked: place.flat });
  const open = () => go(fragment(place, { prefix: prefix.read(), flat: flat.checked && 'true' }));
  flat.addEventListener('change', open);
  return form(open, field(prefix.title, prefix.input), h('button', {}, 'List'), h('label', { class: 'pick flat' }, flat, 'Without folders'));
}

/**
 * Makes the cards of a folder. They follow the bucket until the signal ends.
 * @param {Place} place
 * @param {boolean} hasFeed
 * @param {AbortSignal} signal
 */
export async function folderCards(place, hasFeed, signal) {
  const [keys, changes] = [h('div', { id: 'keys' }), h('div', { id: 'changes' })];
  const nextNews = hasFeed ? follower(place.bucket, place.prefix, signal) : null;
  let news = await nextNews?.(); // before the listing, so that no change falls between the two
  let page = await listPage(place, signal);
  /** @type {{change: any, time: number}[]} */
  let latest = [];
  let [listed, gap] = [Date.now(), 0];
  const draw = () => {
    refresh(keys, drawPage(place, page), !news && !page.failure && h('p', { class: 'note' }, `Listed at ${clock(listed)}. This list follows a bucket live if it has the property “changes”.`));
    if (news) refresh(changes, drawChanges(place, news, latest, gap));
  };
  const look = async () => {
    news = await nextNews?.();
    const fresh = news?.changes ?? [];
    latest = [...fresh.map((change) => ({ change, time: Date.now() })).reverse(), ...latest].slice(0, LATEST);
    if (news?.skipped) gap = Date.now();
    const applied = fresh.every((change) => apply(place, page, change));
    if (!applied || news?.skipped || page.failure) [page, listed] = [await listPage(place, signal), Date.now()];
    draw();
  };
  draw();
  sleep(PAUSE, signal).then(() => every(PAUSE, look, signal));
  return h('div', { class: hasFeed ? 'folders with-feed' : 'folders' },
    card('Keys', '', trail(place.bucket, place.prefix), search(place), keys, command(curl(listingPath(place, { after: page.after, values: 'true' })))),
    hasFeed && card('Feed', 'The latest changes under this prefix, and when this page received them. A change may come twice.',
      changes, command(curl(feedPath(place.bucket, place.prefix, 'now')))));
}
