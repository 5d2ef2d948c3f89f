/**
 * Values of another JavaScript context, such as those of Jest, Node-RED and `node:vm`, are accepted
 * like our own.
 */
import { createContext, runInContext } from 'node:vm';
import test from 'ava';
import { checkSignal } from '../../../lib/core/base/check.ts';
import type { Codec } from '../../../lib/core/base/codec.ts';
import { bytes } from '../../../lib/core/base/codecs.ts';
import { json } from '../../../lib/core/base/json.ts';
import { encodeError } from '../../../lib/core/error-serialization.ts';
import { codeOf, isRingletError, messageOf, RingletError } from '../../../lib/core/errors.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';

const context = createContext({ URL });

function other<T>(code: string): T {
  return runInContext(code, context) as T;
}

test('byte arrays and objects from another VM context work as keys, values and options', async (t) => {
  const cluster = SimulatedCluster.open(other('({ seed: 3, nodes: 3 })'));
  const raw = cluster.bucket('raw', other<{ ttlMs: number }>('({ ttlMs: 60000 })'));
  const key = other<Uint8Array>('Uint8Array.of(1, 200)');
  t.false(key instanceof Uint8Array);
  await cluster.settle(raw.set(key, other('Uint8Array.of(7, 8)'), other('({ timeoutMs: 500 })')));
  t.deepEqual((await cluster.settle(raw.get(Uint8Array.of(1, 200)))).value, Uint8Array.of(7, 8));
  const outcomes = await cluster.settle(
    raw.batch(other(`[{ type: 'set', key: 'k', value: new Uint8Array(2) }]`)),
  );
  t.is(outcomes[0]!.status, 'stored');

  const own: Codec<string> = {
    name: 'own',
    encode: () => other('Uint8Array.of(65)'),
    decode: (encoded) => String(encoded[0]),
  };
  const texts = cluster.bucket('texts', { codec: own });
  await cluster.settle(texts.set('k', 'any'));
  t.is((await cluster.settle(texts.get('k'))).value, '65');
});

test('codecs distinguish plain objects from class instances of another VM context', (t) => {
  const reading = other(`({ sensor: 'cellar', at: new Date(0), more: [Object.create(null), {}] })`);
  const expected = { sensor: 'cellar', at: new Date(0), more: [{}, {}] };
  t.deepEqual(json<unknown>().decode(json<unknown>().encode(reading)), expected);
  for (const code of ['new (class Cart {})()', 'new Map()', 'Object.create({})', 'new Error()']) {
    t.throws(() => json<unknown>().encode(other(code)), { code: 'RINGLET_VALUE_TYPE' }, code);
  }
  t.throws(() => json<unknown>().encode(Object.create(Object.create(null))), {
    code: 'RINGLET_VALUE_TYPE',
  });
  const shared = other<Uint8Array>('new Uint8Array(new SharedArrayBuffer(8))');
  t.throws(() => bytes.encode(shared), {
    code: 'RINGLET_VALUE_BUFFER',
    message: /SharedArrayBuffer/,
  });
});

test('errors and abort signals from another context are recognized without instanceof', (t) => {
  const error = other<Error>(`Object.assign(new TypeError('no'), { code: 'ENOENT' })`);
  t.false(error instanceof Error);
  t.is(messageOf(error), 'no');
  t.is(codeOf(error), 'ENOENT');
  t.like(encodeError(error), { name: 'TypeError', message: 'no', code: 'ENOENT' });
  t.is(codeOf({ code: 'ENOENT' }), null);

  // Another copy of the package has a class of its own.
  const { message } = new RingletError('RINGLET_CONFLICT', 'x');
  const copy = Object.assign(new Error(message), { code: 'RINGLET_CONFLICT', definite: true });
  t.true(isRingletError(copy, 'RINGLET_CONFLICT'));
  t.false(isRingletError(copy, 'RINGLET_TIMEOUT'));
  t.false(isRingletError(error));

  // jsdom has such a class.
  class AbortSignal extends EventTarget {
    readonly aborted = false;
    readonly [Symbol.toStringTag] = 'AbortSignal';
  }
  const signal = new AbortSignal();
  t.true(Object.is(checkSignal(signal), signal));
  t.throws(() => checkSignal({ aborted: false }), { code: 'RINGLET_OPTION_INVALID' });
});
