/**
 * Helpers for tests of invalid input from a careless or hostile user. The `bad-*.test.ts` files
 * have one table row for each input.
 *
 * Each input must produce one typed, definite error that says what was wrong and how to fix it,
 * without revealing a value. No data may change, and the cluster must keep working.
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

/** A marker in every invalid key and value. No error message may contain it. */
export const SECRET = 'hunter2';

/** The fixture of a row: one bucket opened with three codecs, and a key that no other row uses. */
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
  /** Matches the value, limit or location that the error message reports. */
  readonly message: RegExp;
  readonly act: (world: World) => unknown;
}

/** Casts a value to any type, to pass input that only untyped JavaScript would allow. */
export function wrong<T>(value: unknown): T {
  return value as T;
}

/**
 * Asserts the properties that every error for invalid input must have.
 * @returns the error that `act` throws or rejects with
 */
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
  t.notRegex(error.message, /[\x00-\x1f\x7f]/, 'the error message is a single line');
  t.true(error.message.length < 500, 'the error message is short');
  t.false(error.message.includes(SECRET), 'the error message leaks a value');
  t.false(
    error.message.includes(String(utf8(SECRET))),
    'the error message leaks the bytes of a value',
  );
  return error;
}

export function utf8(text: string): Uint8Array<ArrayBuffer> {
  return new TextEncoder().encode(text);
}

/** Opens a cluster with small limits, which the rows of one test file share. */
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

/** Declares one test for each row. `cluster` is called only when a test runs. */
export function checkRows(cluster: () => Cluster, rows: readonly Row[]): void {
  for (const { title, code, message, act } of rows) {
    test.serial(`${code}: ${title}`, async (t) => {
      const world = createWorld(cluster(), title);
      await world.text.put(title, 'before');
      await refused(t, { code, message, act: () => act(world) });
      const { value, context } = await world.text.get(title, { fanout: 'all' });
      t.is(value, 'before', 'the existing value is unchanged');
      await world.text.put(title, 'after', { context });
      t.is((await world.text.get(title)).value, 'after', 'the cluster still works');
    });
  }
}
