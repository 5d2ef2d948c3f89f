/** Tests how an import treats the `keyType` field, and keys that contradict it. */
import test, { type ExecutionContext } from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { recordedKeyTypeOf, recordKeyType } from '../../../lib/maps/api/internal.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

const suspicious = { code: 'RINGLET_SUSPICIOUS_CALL' };
const keyType = 'number';

async function open(t: ExecutionContext) {
  const cluster = await Cluster.open({ nodes: 1, threads: 1, partitions: 8 });
  t.teardown(() => cluster.close());
  const recorded = (name: string): Promise<string | null> => recordedKeyTypeOf(cluster.map(name));
  const keysOf = (name: string) => listOf(cluster.map(name, { keyType: 'any' }).keys());
  return { cluster, recorded, keysOf };
}

function linesOf(map: string, ...lines: object[]): string[] {
  return lines.map((line) => JSON.stringify({ map, ...('key' in line && { json: 1 }), ...line }));
}

test('an import does not record a type that contradicts the existing keys', async (t) => {
  const { cluster, recorded, keysOf } = await open(t);
  await cluster.map('strings').set('3', 1);
  for (const lines of [
    linesOf('strings', { key: '5', keyType }),
    linesOf('strings', { keyType }),
  ]) {
    await t.throwsAsync(cluster.import(lines), { ...suspicious, message: /^Line 1: / });
    t.like(await cluster.import(lines, { onBadLine: () => {} }), { badCount: 1 });
    await cluster.import(lines, { checkEncoding: false });
    t.is(await recorded('strings'), null);
  }
  t.deepEqual(await keysOf('strings'), ['3', '5']);
  const unchecked = { checkEncoding: false };
  await cluster.import(linesOf('late', { key: 'a' }, { keyType }), unchecked);
  await cluster.import(linesOf('mixed', { key: 'a' }, { key: 1 }));
  await cluster.import(linesOf('mixed', { key: 2, keyType }));
  t.deepEqual([await recorded('late'), await recorded('mixed')], [null, null]);
});

test('an import reports a type that contradicts the record', async (t) => {
  const { cluster, recorded } = await open(t);
  await cluster.map('m', { keyType }).set(1, 1);
  const lines = linesOf('m', { key: 2, keyType: ['string', 'number'] });
  await t.throwsAsync(cluster.import(lines), { message: /which has `keyType: 'number'`/ });
  t.is(await recorded('m'), keyType);
});

test('an import checks its keys against its own type', async (t) => {
  const { cluster, keysOf } = await open(t);
  const inputs = {
    first: linesOf('first', { key: '6', keyType }),
    later: linesOf('later', { key: 5, keyType }, { key: '6' }),
  };
  for (const [map, lines] of Object.entries(inputs)) {
    await t.throwsAsync(cluster.import(lines), { ...suspicious, message: /The key "6"/ });
    t.false((await keysOf(map)).includes('6'));
    await cluster.import(lines, { checkEncoding: false });
    t.true((await keysOf(map)).includes('6'));
  }
});

test('a full export with mixed keys is imported whole', async (t) => {
  const [{ cluster: source }, { cluster, recorded, keysOf }] = [await open(t), await open(t)];
  await source.map('copy', { keyType }).set(1, 1);
  for (const key of ['a', 'b']) {
    await recordKeyType(source.map('copy'), null);
    await source.map('copy').set(key, 1);
    await recordKeyType(source.map('copy'), keyType as never);
    await cluster.import(source.export({ full: true }));
  }
  t.deepEqual([await keysOf('copy'), await recorded('copy')], [['a', 'b', 1], keyType]);
});

test('an imported integer key beyond 2^53 is suspicious', async (t) => {
  const { cluster } = await open(t);
  const lines = linesOf('large', { key: 1234567890123456800, keyType });
  await t.throwsAsync(cluster.import(lines), { ...suspicious, message: /800 .* rounded/ });
  t.like(await cluster.import(lines, { checkEncoding: false }), { writtenCount: 1 });
  await t.throwsAsync(cluster.import([lines[0]!.replace('800', '801')]), {
    message: /into a map whose keys are strings/,
  });
});
