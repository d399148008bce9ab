// ES modules and CommonJS share one set of declarations, so that their classes match.
export * from './index.js';
