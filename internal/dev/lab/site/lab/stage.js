// The card with the map. It shows the cluster as it is now, or as it was during a run, and replays the run's requests.

import { h, put, refresh, svg } from '../dom.js';
import { duration } from '../format.js';
import { lab } from './bench.js';
import { distanceTo, pictureAt } from './film.js';
import { CLIENT, drawMap, places } from './map.js';

/** @typedef {import('./film.js').Film} Film */
/** @typedef {import('./bench.js').State & {held: import('./bench.js').Held}} Scene */

const LINK_TIME = 1100; // milliseconds in which a message crosses a link
const READING_TIME = 1100; // milliseconds of rest at each moment
const NOW = -1;

const still = () => matchMedia('(prefers-reduced-motion: reduce)').matches;

/**
 * @param {Map<string, import('./map.js').Place>} at
 * @param {ReturnType<typeof pictureAt>['moving'][number]} moving
 * @param {boolean} crowded  the map has no room for words
 */
function drawMessage(at, { message, progress, over }, crowded) {
  const [from, to] = [at.get(message.from), at.get(message.to)];
  if (!from || !to) return [];
  const back = progress > 1;
  const failed = message.fate === 'bad' && message.reach < 1;
  let word = (back && message.reply) || (failed && !over ? '…' : message.word);
  if (crowded && message.from !== CLIENT && message.to !== CLIENT) word = back ? '✓' : word === '✕' ? word : '';
  const length = Math.hypot(to.x - from.x, to.y - from.y);
  const [width, height] = crowded && word.length < 2 ? [15, 15] : [6.4 * word.length + 16, 22];
  const margin = 2 + height / 2 + (width - height) / 2 * Math.abs(to.x - from.x) / length; // keeps the message clear of the names
  const [begin, end] = [Math.min((from.r + margin) / length, 0.5), Math.max(1 - (to.r + margin) / length, 0.5)];
  const share = begin + (end - begin) * (back ? 2 - progress : progress);
  const [x, y] = [from.x + share * (to.x - from.x), from.y + share * (to.y - from.y)];
  const fate = back || over || message.to === CLIENT ? message.fate : undefined;
  return svg('g', { class: `message ${fate ?? ''}`, 'data-to': message.to },
    svg('rect', { x: x - width / 2, y: y - height / 2, width, height, rx: height / 2 }), svg('text', { x, y: y + 4 }, word));
}

/**
 * @param {Scene} scene
 * @param {Film} film
 * @param {number} position
 */
function drawFilm(scene, film, position) {
  const at = places(scene);
  const [you, asked] = /** @type {import('./map.js').Place[]} */ ([at.get(CLIENT), at.get(film.node)]);
  const { held, moving } = pictureAt(film, position);
  return drawMap(scene, held, {
    under: svg('g', { class: 'client' }, svg('line', { x1: you.x, y1: you.y, x2: asked.x, y2: asked.y }),
      svg('circle', { cx: you.x, cy: you.y, r: you.r }), svg('text', { x: you.x, y: you.y + 4 }, CLIENT)),
    over: moving.flatMap((m) => drawMessage(at, m, Boolean(scene.nodes[0].region))),
  });
}

export class Stage {
  /** @param {AbortSignal} signal  aborts when the user leaves the page */
  constructor(signal) {
    /** @type {Scene | undefined} */
    this.scene = undefined;
    /** @type {Film[]} */
    this.films = [];
    this.view = NOW; // or the index of a film; 0 for a scene without films
    this.position = 0;
    this.playing = false;
    this.frame = 0; // of the animation that runs
    this.views = h('div', { class: 'views' });
    this.map = h('div');
    this.subtitle = h('p', { id: 'subtitle', class: 'subtitle' });
    this.toggle = h('button', { id: 'play', click: () => (this.playing ? this.jump(Math.ceil(this.position)) : this.play()) });
    /** @type {HTMLInputElement} */
    this.scrubber = h('input', { id: 'moment', type: 'range', min: 0, 'aria-label': 'Moment', input: () => this.jump(Number(this.scrubber.value)) });
    this.player = h('div', { class: 'stack' }, this.subtitle,
      h('div', { class: 'player' },
        h('button', { id: 'earlier', 'aria-label': 'Previous moment', click: () => this.jump(Math.max(Math.ceil(this.position) - 1, 0)) }, '←'), this.toggle,
        h('button', { id: 'later', 'aria-label': 'Next moment', click: () => this.step() }, '→'), this.scrubber),
      h('small', {}, 'The times are measured. The motion between them is an estimate.'));
    this.seat = h('div');
    this.element = h('section', { class: 'card stage' }, this.views, this.map, this.seat);
    lab.addEventListener('change', () => this.view === NOW && this.draw(), { signal });
    signal.addEventListener('abort', () => this.halt());
    this.draw();
  }

  /**
   * Shows the state of a run, and plays its films. Without arguments, it forgets the last run.
   * @param {Scene} [scene]
   * @param {Film[]} films
   */
  show(scene, films = []) {
    Object.assign(this, { scene, films });
    this.choose(scene ? 0 : NOW);
  }

  showNow() {
    this.choose(NOW);
  }

  /** @param {number} view */
  choose(view) {
    this.view = view;
    this.jump(this.end());
    if (this.films[view] && !still()) this.play();
  }

  /** The index of the last moment. */
  end() {
    return (this.films[this.view]?.moments.length ?? 1) - 1;
  }

  halt() {
    cancelAnimationFrame(this.frame);
    this.playing = false;
  }

  /** @param {number} moment */
  jump(moment) {
    this.halt();
    this.position = moment;
    this.draw();
  }

  step() {
    this.jump(Math.ceil(this.position));
    if (this.position < this.end()) this.advance(() => {});
  }

  /** Plays to the end of the last film. At the end of a film, it begins that film again. */
  play() {
    this.halt();
    this.playing = true;
    if (this.position >= this.end()) this.position = -1;
    const next = () => {
      if (this.position < this.end()) this.advance(next);
      else if (this.films[this.view + 1] && !still()) this.choose(this.view + 1);
      else this.jump(this.end());
    };
    next();
  }

  /**
   * Moves the messages to the next moment, and rests there.
   * @param {() => void} then
   */
  advance(then) {
    const [began, goal] = [performance.now(), Math.floor(this.position) + 1];
    const distance = distanceTo(this.films[this.view], goal);
    const moving = still() ? 0 : LINK_TIME * distance;
    const tick = () => {
      const elapsed = performance.now() - began;
      const position = elapsed >= moving ? goal : goal - 1 + Math.max(elapsed / moving, 0.001);
      if (position !== this.position) {
        this.position = position;
        this.draw();
      }
      if (elapsed < moving + READING_TIME) this.frame = requestAnimationFrame(tick);
      else then();
    };
    tick();
  }

  draw() {
    const { scene, view } = this;
    const film = this.films[view];
    const tab = (/** @type {string} */ title, /** @type {number} */ i) =>
      h('button', { id: i === NOW ? 'view-now' : `view-${i}`, 'aria-pressed': String(i === view), click: () => this.choose(i) }, title);
    refresh(this.views, h('h2', {}, 'Your cluster'),
      scene && [...(this.films.length ? this.films.map((f) => f.title) : ['During the run']).map(tab), tab('Now', NOW)]);
    if (!scene || view === NOW) refresh(this.map, drawMap(lab, lab.held));
    else refresh(this.map, film ? drawFilm(scene, film, this.position) : drawMap(scene, scene.held));
    if (Boolean(film) !== this.seat.hasChildNodes()) put(this.seat, film && this.player);
    if (!film) return;
    const moment = Math.max(Math.ceil(this.position), 0);
    this.subtitle.setAttribute('aria-live', this.playing ? 'off' : 'polite');
    refresh(this.subtitle, h('b', {}, duration(film.moments[moment].ms)), film.moments[moment].text);
    refresh(this.toggle, this.playing ? 'Pause' : moment === this.end() ? 'Replay' : 'Play');
    Object.assign(this.scrubber, { max: this.end(), value: moment });
  }
}
