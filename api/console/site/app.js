// The frame of the console: navigation, the sentence on top, and the choice of a page by the URL's fragment.

import { every, setToken, token } from './api.js';
import { nodeName } from './chart.js';
import { cluster, consoleOf, follow, poll, stale } from './cluster.js';
import { badge, command, h, put, refresh } from './dom.js';
import { healingBanner } from './healing.js';
import { labPage } from './lab/index.js';
import { bucketsPage } from './pages/buckets.js';
import { changesPage } from './pages/changes.js';
import { keyPage } from './pages/key.js';
import { login } from './pages/login.js';
import { nodePage } from './pages/node.js';
import { nodesPage } from './pages/nodes.js';
import { stalenessPage } from './pages/staleness.js';
import { topPage } from './pages/top.js';
import { usersPage } from './pages/users.js';
import { verdict } from './verdict.js';

/**
 * A page fills an element. The signal aborts when the user leaves the page.
 * @typedef {(main: HTMLElement, query: URLSearchParams, signal: AbortSignal) => Promise<void>} Page
 */

/** @type {{path: string, title: string, page: Page, ofCluster?: boolean, under?: string}[]} under: the path of the tab that stands for it */
const pages = [
  { path: '', title: 'Nodes', page: nodesPage },
  { path: 'node', title: 'Node', page: nodePage, under: '' },
  { path: 'buckets', title: 'Buckets', page: bucketsPage },
  { path: 'key', title: 'Key', page: keyPage },
  { path: 'top', title: 'Top', page: topPage, ofCluster: true },
  { path: 'staleness', title: 'Staleness', page: stalenessPage, ofCluster: true },
  { path: 'changes', title: 'Changes', page: changesPage, ofCluster: true },
  { path: 'users', title: 'Users', page: usersPage, ofCluster: true },
  ...(labPage ? [{ path: 'lab', title: 'Laboratory', page: labPage }] : []),
];

const part = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));

let leaving = new AbortController();
let loggedOut = false;

async function show() {
  leaving.abort();
  leaving = new AbortController();
  const { signal } = leaving;
  const [path, query] = location.hash.replace(/^#\/?/, '').split('?');
  const chosen = pages.find((p) => p.path === path) ?? pages[0];
  document.title = `${chosen.title} · Dunlin`;
  put(part('nav'), !loggedOut && pages.filter((p) => p.under === undefined && (cluster.whole || !p.ofCluster)).map((p) =>
    h('a', { id: `to-${p.path}`, href: `#/${p.path}`, 'aria-current': p.path === (chosen.under ?? chosen.path) && 'page' }, p.title)));
  const main = h('div', { class: 'page' });
  const focused = document.activeElement?.id;
  put(part('page'), main);
  if (loggedOut) put(main, login());
  else await chosen.page(main, new URLSearchParams(query), signal);
  if (focused) document.getElementById(focused)?.focus();
  main.dataset.ready = loggedOut ? 'login' : chosen.title;
}

function logOut() {
  setToken('');
  location.reload();
}

function drawFrame() {
  const { tone, sentence, advice, command: line, others = [] } = verdict();
  const links = others.length > 0 && h('p', { class: 'others' }, others.map((m) =>
    h('a', { id: `console-${m.id}`, href: `${consoleOf(m)}${location.hash}` }, nodeName(m.name))));
  document.body.classList.toggle('stale', stale() && cluster.status !== 401);
  part('verdict').className = `verdict ${tone}`;
  refresh(part('verdict'), h('h1', {}, sentence), h('div', { class: 'help' }, advice && h('p', {}, advice), line && command(line), links));
  refresh(part('healing'), healingBanner());
  const open = cluster.members.some((m) => m.name === cluster.node && m.access === 'open');
  refresh(part('who'),
    open && h('span', { title: 'Anyone who reaches this node may change everything.' }, badge('plain', 'no login required')),
    cluster.node && h('span', {}, `seen from ${cluster.node}`),
    token() && h('button', { class: 'quiet', click: logOut }, 'Log out'));
  if (cluster.status === 401 && !loggedOut) {
    loggedOut = true;
    show();
  }
}

// Leaving a page aborts its requests and loops, which is no error.
addEventListener('unhandledrejection', (e) => e.reason?.name === 'AbortError' && e.preventDefault());
addEventListener('hashchange', show);
follow(drawFrame);
let drawnFor = ''; // a page is drawn again if the first request failed, or if the user loses a right
every(2000, async () => {
  if (!loggedOut) await poll();
  const known = `${Boolean(cluster.node)} ${cluster.whole}`;
  if (known !== drawnFor && !loggedOut) show();
  drawnFor = known;
});
