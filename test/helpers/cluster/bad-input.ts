/**
 * For tests of bad input: what a careless or hostile user may pass. The test files `bad-*.test.ts`
 * have a row of a table for each input.
 *
 * Each input gets one typed, definite error. The error says what was wrong and what to do, and shows
 * no value. Nothing changes, and the cluster goes on working.
 */
import test, { type ExecutionContext } from 'ava';
import { adviceOf } from '../../../lib/core/errors.ts';
import {
  type Bucket,
  bytes,
  Cluster,
  type ErrorCode,
  errorCodes,
  json,
  RingletError,
  string,
} from '../../../lib/index.ts';

export const SIBLING_COUNT_MAX = 4;
const SESSION_KEY_COUNT_MAX = 2;

/** Part of every bad key and value. No message may show it. */
export const SECRET = 'hunter2';

/** What the rows act on: three views of one bucket, and a key that no other row uses. */
export interface World {
  readonly cluster: Cluster;
  readonly text: Bucket<string>;
  readonly raw: Bucket<Uint8Array>;
  readonly data: Bucket<unknown>;
  readonly key: string;
}

export interface Row {
  readonly title: string;
  readonly code: ErrorCode;
  /** Matches the value, the limit or the place that the message names. */
  readonly message: RegExp;
  readonly act: (world: World) => unknown;
}

/** Gives a value whatever type is expected, as JavaScript allows. */
export function wrong<T>(value: unknown): T {
  return value as T;
}

/** Checks what holds for every bad input. @returns the error that `act` throws or rejects with */
export async function refused(
  t: ExecutionContext,
  { code, message, act }: { code: ErrorCode; message: RegExp; act: () => unknown },
): Promise<RingletError> {
  const error = await t.throwsAsync(async () => act(), { instanceOf: RingletError, code });
  t.is(error.definite, true);
  t.is(errorCodes[code].definite, true);
  t.regex(error.message, message);
  const saysWhatToDo = adviceOf(error) !== undefined || error.message.includes('expected');
  t.true(saysWhatToDo, error.message);
  t.notRegex(error.message, /[\x00-\x1f\x7f]/, 'one line');
  t.true(error.message.length < 500, 'a short line');
  t.false(error.message.includes(SECRET), 'a value was shown');
  t.false(error.message.includes(String(utf8(SECRET))), 'the bytes of a value were shown');
  return error;
}

export function utf8(text: string): Uint8Array<ArrayBuffer> {
  return new TextEncoder().encode(text);
}

/** A cluster with small limits, for the rows of one test file. */
export function openSmallCluster(): Promise<Cluster> {
  return Cluster.open({
    nodes: 3,
    threads: 1,
    durability: 'memory',
    limits: { siblingCountMax: SIBLING_COUNT_MAX, sessionKeyCountMax: SESSION_KEY_COUNT_MAX },
  });
}

export function createWorld(cluster: Cluster, key: string): World {
  return {
    cluster,
    text: cluster.bucket('b', { codec: string }),
    raw: cluster.bucket('b', { codec: bytes }),
    data: cluster.bucket('b', { codec: json<unknown>() }),
    key,
  };
}

/** Makes a test of each row. The cluster is open when the tests run. */
export function checkRows(cluster: () => Cluster, rows: readonly Row[]): void {
  for (const { title, code, message, act } of rows) {
    test.serial(`${code}: ${title}`, async (t) => {
      const world = createWorld(cluster(), title);
      await world.text.put(title, 'before');
      await refused(t, { code, message, act: () => act(world) });
      const { value, context } = await world.text.get(title, { fanout: 'all' });
      t.is(value, 'before', 'the key reads as it did');
      await world.text.put(title, 'after', { context });
      t.is((await world.text.get(title)).value, 'after', 'the cluster works');
    });
  }
}
