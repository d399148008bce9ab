/** Makes reads see all that was written and read with it before, through any node. Several clients may share one. */
export class Session {
    /** @param {string | null} [text] from toString, to resume a session. Without a text, the session is new */
    constructor(text?: string | null | undefined);
    /** @private */
    private items;
    toString(): string;
    /** For the client: makes reads hear all replicas for an hour, to cover a write that the session cannot name. */
    hearAll(): void;
    /**
     * For the client: applies the difference between the sessions of a request and of its answer. What other answers have changed
     * meanwhile stays.
     * @param {string} sent
     * @param {string} answered
     */
    learn(sent: string, answered: string): void;
}
