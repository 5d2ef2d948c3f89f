/** Limits that an application has set apply, and not the defaults. */
import test from 'ava';
import type { ErrorCode } from '../../../lib/core/errors.ts';
import { VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';

const BYTES_MAX = 8;
const long = 'x'.repeat(BYTES_MAX + 1);

interface Given {
  readonly key?: string;
  readonly value?: string;
  readonly context?: string;
}

const refusals: readonly [limit: string, code: ErrorCode, given: Given][] = [
  ['keyBytesMax', 'RINGLET_KEY_TOO_LARGE', { key: long }],
  ['valueBytesMax', 'RINGLET_VALUE_TOO_LARGE', { value: long }],
  ['contextBytesMax', 'RINGLET_CONTEXT_TOO_LARGE', { context: long }],
];

for (const [name, code, { key = 'k', value = 'v', ...options }] of refusals) {
  test(`a configured ${name} limit is enforced`, async (t) => {
    const fixture = new VirtualFixture({ seed: 1, nodes: 1, limits: { [name]: BYTES_MAX } });
    await fixture.settle(fixture.bucket.put('k', 'v'.repeat(BYTES_MAX)));
    t.is((await fixture.errorOf(fixture.bucket.put(key, value, options))).code, code);
  });
}
