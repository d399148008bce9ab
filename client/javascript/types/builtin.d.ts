export function builtin(name: string): any;
