/**
 * Tests the results of concurrent Redis writes to one key, and how many times the key is stored.
 */
import test from 'ava';
import type { Snapshot } from '../../../lib/emulators/redis/items.ts';
import { Keyspace, type KeyWrite } from '../../../lib/emulators/redis/keyspace.ts';

const LASTING = Number.POSITIVE_INFINITY;

/**
 * Mocks a cluster with one map, whose requests wait for {@link next}.
 * @param areAnswersLate Whether the responses to transactions also wait for it.
 */
function openCluster(areAnswersLate = false) {
  const items = new Map<string, Uint8Array>();
  const waiting: (() => void)[] = [];
  const stored: string[] = [];
  const inOrder = () => new Promise<void>((begin) => waiting.push(begin));
  const save = (key: string, value: Uint8Array) => {
    items.set(key, value);
    stored.push(Buffer.from(value.subarray(1)).toString());
  };
  const map = {
    async set(key: string, value: Uint8Array) {
      await inOrder();
      save(key, value);
    },
  };
  const cluster = {
    map: () => map,
    config: { limits: { keyBytesMax: 100, valueBytesMax: 1000 } },
    async transaction(
      places: readonly (readonly [unknown, string])[],
      change: (values: unknown[], entries: unknown[]) => unknown[],
    ) {
      await inOrder();
      const values = places.map(([, key]) => items.get(key));
      const changed = change(
        values,
        values.map(() => ({ expiresMs: null })),
      );
      for (const [index, [, key]] of places.entries()) {
        if (changed[index] === values[index]) continue;
        save(key, (changed[index] as { value: Uint8Array }).value);
      }
      if (areAnswersLate) await inOrder();
    },
  };
  /** Resumes the oldest request, and waits for its consequences. */
  const next = async () => {
    waiting.shift()!();
    await new Promise(setImmediate);
  };
  return { keyspace: new Keyspace(cluster as never, 'redis'), next, stored, waiting };
}

const name = '\0k';

/** Returns a write that reads the `needed` items and appends a letter to the key. */
function append(letter: string, ...needed: string[]): KeyWrite {
  const decide = (snapshot: Snapshot) => {
    snapshot.need(needed);
    const text = Buffer.from(snapshot.read(name)?.bytes ?? []).toString() + letter;
    snapshot.write(name, { bytes: Buffer.from(text), endMs: LASTING });
    return text;
  };
  return { decide, value: null };
}

function set(text: string): KeyWrite {
  const value = { bytes: Buffer.from(text), endMs: LASTING };
  const decide = (snapshot: Snapshot) => {
    snapshot.write(name, value);
    return 'OK';
  };
  return { decide, value };
}

test('Redis: queued writes to one key are applied in order and stored together', async (t) => {
  const { keyspace, next, stored, waiting } = openCluster();
  const replies = [set('a'), append('b'), set('c'), append('d')].map((write) =>
    keyspace.write(name, write),
  );
  await new Promise(setImmediate);
  t.is(waiting.length, 2, "both commands wait in the map's queue");
  await next();
  t.is(await replies[0], 'OK');
  await next();
  t.deepEqual(await Promise.all(replies), ['OK', 'ab', 'OK', 'cd']);
  t.deepEqual(stored, ['a', 'cd']);
});

test('Redis: a retried write stays ahead of later writes to its key', async (t) => {
  const { keyspace, next, stored } = openCluster();
  const first = keyspace.write(name, append('a', '\0other'));
  await new Promise(setImmediate);
  await next();
  const others = [set('b'), append('c')].map((write) => keyspace.write(name, write));
  await next();
  t.deepEqual(await Promise.all([first, ...others]), ['a', 'OK', 'bc']);
  t.deepEqual(stored, ['bc']);
});

test('Redis: writes can still join a queued batch after the preceding write completes', async (t) => {
  for (const first of [set('a'), append('a')]) {
    const { keyspace, next, stored, waiting } = openCluster(true);
    const replies = [keyspace.write(name, first)];
    await new Promise(setImmediate);
    // This write has been applied, and waits for its response.
    if (first.value === null) await next();
    replies.push(keyspace.write(name, append('b')));
    await next();
    replies.push(keyspace.write(name, append('c')));
    await new Promise(setImmediate);
    for (let count = 0; count < 9 && waiting.length > 0; count++) await next();
    t.deepEqual((await Promise.all(replies)).slice(1), ['ab', 'abc']);
    t.deepEqual(stored, ['a', 'abc']);
  }
});

test('Redis: writes run separately if their batch would exceed the item limit', async (t) => {
  const { keyspace, next, stored, waiting } = openCluster();
  const needing = (letter: string) =>
    append(letter, ...Array.from({ length: 200 }, (_, index) => `\0${letter}${index}`));
  const replies = Promise.all(['a', 'b'].map((letter) => keyspace.write(name, needing(letter))));
  await new Promise(setImmediate);
  for (let count = 0; count < 9 && waiting.length > 0; count++) await next();
  t.deepEqual(await replies, ['a', 'ab']);
  t.deepEqual(stored, ['a', 'ab']);
});
