import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parse, stringify } from '../src/json.js';

const LEAVES = [
  null, true, 0, -1, 0.1234567890123456, 1e300, -1e-300, 2 ** 53 - 1, BigInt(2) ** BigInt(53), -(BigInt(10) ** BigInt(40)),
  '', '"', '\\', '\\"12345678901234567890', '12345678901234567890', 'bigint:1', '$1',
];

function generator(seed) {
  const below = (n) => (seed = (seed * 48271) % 2147483647) % n;
  const some = (make) => Array.from({ length: below(4) }, make);
  function value(depth) {
    const kind = depth === 0 ? 0 : below(3);
    if (kind === 0) return LEAVES[below(LEAVES.length)];
    return kind === 1 ? some(() => value(depth - 1)) : Object.fromEntries(some(() => [String(value(0)), value(depth - 1)]));
  }
  return { below, value };
}

test('values survive a round trip', () => {
  const { value } = generator(1);
  for (let i = 0; i < 500; i++) {
    const v = value(3);
    assert.deepEqual(parse(stringify(v)), v);
  }
});

test('parse accepts exactly what JSON.parse accepts', () => {
  const { below, value } = generator(2);
  const outcome = (read, text) => {
    try {
      return JSON.stringify(read(text), (_, v) => (typeof v === 'bigint' ? Number(v) : v));
    } catch (error) {
      return error.name;
    }
  };
  for (let i = 0; i < 500; i++) {
    const text = stringify(value(3));
    const at = below(text.length);
    const damaged = text.slice(0, at) + ['', '"', '\\', '0', '-', 'e', '.'][below(7)] + text.slice(at + 1);
    assert.equal(outcome(parse, damaged), outcome(JSON.parse, damaged), damaged);
  }
});

test('a value of the largest size may be full of escapes', () => {
  const v = ['"'.repeat(4 << 20), BigInt(10) ** BigInt(20)];
  assert.ok(parse(stringify(v)).every((element, i) => element === v[i]));
});
