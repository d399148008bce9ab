// The parts of Node and Express that the application uses. Not every installation of Node has declarations.
declare const process: { env: Record<string, string | undefined>; argv: string[] };

declare module 'node:stream' {
  export const Readable: { from(source: AsyncIterable<unknown>): object };
  export class Transform {
    constructor(options: { objectMode: boolean; transform(item: any, encoding: string, done: (error: null, out: string) => void): void });
  }
  export function pipeline(source: object, through: Transform, target: object, done: () => void): void;
}

declare module 'express' {
  type Handler = (request: { query: Record<string, string> }, response: { send(text: string): void }, fail: (e: unknown) => void) => void;
  export default function express(): { get(path: string, handler: Handler): void; listen(port: number, host: string): void };
}
