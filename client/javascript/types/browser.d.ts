/**
 * Reserves a connection for a long poll. The tabs of an origin count their long polls with Web Locks. A page without Web Locks cannot
 * know of other tabs, so it gets no connection.
 * @param {string} url of the node
 * @returns {Promise<(() => void) | undefined>} ends the reservation; undefined if no connection is free
 */
export function reservePoll(url: string): Promise<(() => void) | undefined>;
export const CONNECTIONS: 6;
export function hasFewConnections(url: string): boolean;
