export const SILENT: 0;
export const WEAK: 1;
export const DOUBTED: 2;
export const GOOD: 3;
/** @typedef {{began: number, health?: number, done: Promise<number>}} Probe Its health is undefined until it is done. */
export class Node {
    /** @param {string} url */
    constructor(url: string);
    url: string;
    health: number;
    confirmed: number;
    failed: number;
    notBefore: number;
    pause: number;
    probeAt: number;
    stalledUntil: number;
    /** @type {Probe | undefined} the latest one */
    probe: Probe | undefined;
    /** The health, lowered while a probe is overdue. */
    rank(): number;
    /**
     * Lowers the health, and plans the next probe (rule 7).
     * @param {number} health
     */
    avoid(health: number): void;
    /**
     * Records that an attempt has failed.
     * @param {number} health the most that the node deserves
     * @param {number} rest how long retries must leave it alone
     */
    fail(health: number, rest?: number): void;
    /** Records that the node passes probes and does not answer requests. */
    stall(): void;
    served(): void;
}
export class Pool {
    /**
     * @param {string[]} urls
     * @param {import('./transport.js').Transport} transport
     * @param {Scope} closed
     */
    constructor(urls: string[], transport: import('./transport.js').Transport, closed: Scope);
    nodes: Node[];
    transport: import("./transport.js").Transport;
    closed: Scope;
    turn: number;
    /**
     * The nodes, the best first. Among equals, the order is that of the URLs.
     * @param {number} start
     */
    sorted(start: number): Node[];
    /** @param {Node} node */
    after(node: Node): number;
    /**
     * The nodes for a call's next attempt, the best first. Also begins the probes that are due.
     * @param {Node} [previous] of the call's last attempt
     */
    order(previous?: Node | undefined): Node[];
    /**
     * The node for an attempt. Probes first if a wrong choice would cost more than a retry (rule 2).
     * @param {Node[]} order
     * @param {{writes?: boolean, once?: boolean, probe?: boolean}} request
     * @param {Scope} signal
     */
    choose(order: Node[], request: {
        writes?: boolean;
        once?: boolean;
        probe?: boolean;
    }, signal: Scope): Promise<Node>;
    /**
     * Probes the nodes, each a little later than the one before, and returns the first that fits after its probe.
     * @param {Node[]} order
     * @param {(node: Node) => boolean} fits
     * @param {Scope} signal
     */
    first(order: Node[], fits: (node: Node) => boolean, signal: Scope): Promise<Node | undefined>;
    /**
     * Whether another node passes a probe.
     * @param {Node} node
     * @param {Scope} signal
     */
    anotherIsGood(node: Node, signal: Scope): Promise<boolean>;
    /**
     * Whether another node has not failed lately. A failure of this node then says nothing about the cluster.
     * @param {Node} node
     */
    hasSpare(node: Node): boolean;
    /**
     * The result of the node's current probe, which all calls share (rule 1).
     * @param {Node} node
     * @returns {Promise<number>}
     */
    probe(node: Node): Promise<number>;
    /**
     * Whether any node passes a new probe.
     * @param {import('./call.js').CallOptions} options
     */
    anyIsGood({ signal, timeoutMs }: import('./call.js').CallOptions): Promise<boolean>;
    /**
     * @param {Node} node
     * @param {Scope} [signal]
     */
    ask(node: Node, signal?: Scope | undefined): Promise<1 | 0 | 3>;
}
/**
 * Its health is undefined until it is done.
 */
export type Probe = {
    began: number;
    health?: number;
    done: Promise<number>;
};
import { Scope } from "./time.js";
