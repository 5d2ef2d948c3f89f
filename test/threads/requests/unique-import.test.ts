/** Tests that exports carry unique indexes, and that those indexes bind an import. */
import fs from 'node:fs';
import test, { type ExecutionContext } from 'ava';
import { Cluster, type ClusterOptions, type RingletError } from '../../../lib/index.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

async function open(t: ExecutionContext, options: ClusterOptions = {}): Promise<Cluster> {
  const usual = { nodes: 1, threads: 0, durability: 'memory', requestTimeoutMs: 120_000 } as const;
  const cluster = await Cluster.open({ ...usual, ...options });
  t.teardown(() => cluster.close());
  return cluster;
}

const code = 'RINGLET_UNIQUE_VIOLATION';
const indexes = { byEmail: { fields: 'email', unique: true } };
type Emails = Record<string, unknown>;

const lineOf = (key: string, email: unknown) =>
  JSON.stringify({ map: 'users', key, json: { email } });
const linesOf = (emails: Emails) => Object.entries(emails).map((entry) => lineOf(...entry));

async function openUsers(t: ExecutionContext, emails: Emails, options?: ClusterOptions) {
  const cluster = await open(t, options);
  const users = cluster.map<{ email: unknown }>('users', { indexes });
  await users.count({ index: 'byEmail' });
  await cluster.import(linesOf(emails));
  const read = async (): Promise<Emails> =>
    Object.fromEntries((await listOf(users.entries())).map(([key, { email }]) => [key, email]));
  return { cluster, read };
}

function archived(format: number): string[] {
  const file = new URL(`../../data/export-format-${format}.jsonl`, import.meta.url);
  return fs.readFileSync(file, 'utf8').trimEnd().split('\n');
}

for (const format of [1, 2, 3, 4]) {
  test(`a full export of format ${format} is imported, and exported with the same items`, async (t) => {
    const cluster = await open(t);
    await cluster.import(archived(format));
    const expected = archived(format).with(0, archived(4)[0]!);
    t.deepEqual(await listOf(cluster.export({ full: true })), expected);
  });
}

test('a plain export restores a unique index', async (t) => {
  const [{ cluster: source }, target] = [await openUsers(t, { ann: 'a' }), await open(t)];
  await target.import(source.export());
  await t.throwsAsync(target.map('users').set('eve', { email: 'a' }), { code });
});

test('a duplicate fails an import with its line, or is skipped', async (t) => {
  const { cluster, read } = await openUsers(t, { ann: 'a' });
  const lines = linesOf({ bob: 'b', eve: 'a', joe: 'j' });
  const error = await t.throwsAsync(cluster.import(lines), { code, message: /^Line 2: / });
  t.like(error, { index: 'byEmail', conflictingKey: 'ann', definite: true });
  const bad: [RingletError, number][] = [];
  t.deepEqual(await cluster.import(lines, { onBadLine: (...report) => bad.push(report) }), {
    writtenCount: 0,
    unchangedCount: 2,
    badCount: 1,
  });
  t.like(bad, [[{ code: 'RINGLET_LINE_INVALID', cause: { code, conflictingKey: 'ann' } }, 2]]);
  t.deepEqual(await read(), { ann: 'a', bob: 'b', joe: 'j' });
});

test('duplicates in an export are imported, and fail its index', async (t) => {
  const cluster = await open(t);
  const lines = [...linesOf({ ann: 'a', eve: 'a' }), JSON.stringify({ map: 'users', indexes })];
  const error = await t.throwsAsync(cluster.import(lines), {
    code: 'RINGLET_LINE_INVALID',
    message: /^Line 3: .* were imported, but its index "byEmail" .*"ann"/,
  });
  t.like(error.cause, { code, index: 'byEmail' });
  await t.throwsAsync(cluster.map('users').set('joe', { email: 'a' }), { code });
  await cluster.map('users').delete('eve');
  t.is(await cluster.map('users').count({ index: 'byEmail' }), 1);
});

const numbered = (count: number, emailOf: (at: number) => unknown): Emails =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [`k${at}`, emailOf(at)]));

const moves: Record<string, [before: Emails, after: Emails]> = {
  'a swap': [
    { ann: 'a', bob: 'b' },
    { ann: 'b', bob: 'a' },
  ],
  'a chain': [numbered(40, (at) => at), numbered(40, (at) => at + 1)],
  'a rotation': [numbered(40, (at) => at), numbered(40, (at) => (at + 1) % 40)],
  'overlapping cycles': [
    { a: [1, 2], b: [3], c: [4], d: [5], e: [6] },
    { a: [3, 4], b: [1], c: [2, 5], d: [6], e: [7] },
  ],
};

for (const [name, [before, after]] of Object.entries(moves)) {
  test(`an import moves unique values between items: ${name}`, async (t) => {
    const { cluster, read } = await openUsers(t, before);
    const lines = linesOf(after);
    t.like(await cluster.import(lines), { writtenCount: lines.length, badCount: 0 });
    t.deepEqual(await read(), after);
  });
}

test('an import rejects a swap that would add a duplicate', async (t) => {
  const before = { ann: ['a'], bob: ['b'] };
  const { cluster, read } = await openUsers(t, before);
  const lines = linesOf({ ann: ['b', 'x'], bob: ['a', 'x'] });
  await t.throwsAsync(cluster.import(lines), { code, message: /^Line 1: / });
  t.like(await cluster.import(lines, { onBadLine() {} }), { writtenCount: 0, badCount: 2 });
  t.deepEqual(await read(), before);
});

test('a later line of a key replaces its conflicting line', async (t) => {
  const { cluster, read } = await openUsers(t, { ann: 'a', bob: 'b' });
  await cluster.import([lineOf('eve', 'a'), lineOf('eve', 'e'), lineOf('ann', 'c')]);
  t.deepEqual(await read(), { ann: 'c', bob: 'b', eve: 'e' });
});

test('an import that stops early names the first conflicting line', async (t) => {
  const { cluster } = await openUsers(t, { ann: 'a' });
  const lines = [...linesOf({ bob: 'b', eve: 'a', joe: 'j' }), '{'];
  const error = await t.throwsAsync(cluster.import(lines), { message: /^Line 4: .*before line 2/ });
  t.like(error, { completedCount: 1 });
});

test('an import holds only a limited size of conflicting lines', async (t) => {
  const limits = { memoryBytesMax: 128 * 2 ** 20 };
  const { cluster } = await openUsers(t, { ann: 'a' }, { limits });
  const json = { email: 'a', photo: 'x'.repeat(500_000) };
  const lines = Array.from({ length: 20 }, (_, at) =>
    JSON.stringify({ map: 'users', key: `k${at}`, json }),
  );
  await t.throwsAsync(cluster.import(lines), { code, message: /Too many lines .* removeIndex/ });
});
