const MOST_ITEMS = 200; // keeps the header within the 8 KiB that nginx accepts
const HEAR_ALL = 'all=1'; // reads that hear all replicas can do without the older items

/** @param {string} text */
const itemsOf = (text) => text.split(/\s+/).filter((item) => item.includes('='));

/** Makes reads see all that was written and read with it before, through any node. Several clients may share one. */
export class Session {
  /** @param {string | null} [text] from toString, to resume a session. Without a text, the session is new */
  constructor(text) {
    /** @private */
    this.items = itemsOf(text ?? '');
  }

  toString() {
    return this.items.join(' ') || 'new';
  }

  /** For the client: makes reads hear all replicas for an hour, to cover a write that the session cannot name. */
  hearAll() {
    if (!this.items.includes(HEAR_ALL)) this.items = [HEAR_ALL, ...this.items];
  }

  /**
   * For the client: applies the difference between the sessions of a request and of its answer. What other answers have changed
   * meanwhile stays.
   * @param {string} sent
   * @param {string} answered
   */
  learn(sent, answered) {
    const before = new Set(itemsOf(sent));
    const after = new Set(itemsOf(answered));
    const kept = this.items.filter((item) => before.has(item) === after.has(item));
    const items = [...kept, ...[...after].filter((item) => !before.has(item))];
    this.items = items.length > MOST_ITEMS ? [HEAR_ALL, ...items.slice(-MOST_ITEMS)] : items;
  }
}
