/**
 * A microbenchmark of the simulator's consistency oracle, per checked operation. The history has
 * 60% gets and 40% puts: a session reads a key and usually writes it back. One put in ten has no
 * context, so it leaves siblings until the next put.
 */

import { Prng } from '../../lib/core/base/prng.ts';
import {
  contextOf,
  emptyVersionSet,
  updateVersionSet,
  type VersionSet,
} from '../../lib/core/clock/version-set.ts';
import { createActorId } from '../../lib/core/clock/version-vector.ts';
import { Oracle, type Write } from '../../lib/simulator/model-host/checkers/oracle.ts';
import { measure } from './harness.ts';

const OPERATION_COUNT = 20_000;
const KEY_COUNT = 20;
const SESSION_COUNT = 10;
const VALUE_SIZE = 100;

/**
 * A get or put in the history, with the version set that the store returns. A put uses the context
 * of its session's last read, or none if it is blind.
 */
interface Operation {
  readonly session: number;
  readonly key: string;
  readonly set: VersionSet;
  /**
   * The details of a put, or `null` for a get. `siblingIndex` is the new sibling's index in
   * `set.siblings`.
   */
  readonly put: {
    readonly value: Uint8Array;
    readonly isBlind: boolean;
    readonly siblingIndex: number;
  } | null;
}

interface Session {
  key: string;
  /** The version set that the session has read but not yet written back. */
  read: VersionSet | null;
}

class Workload {
  private readonly random = new Prng(1);
  private readonly keys = Array.from({ length: KEY_COUNT }, (_, index) => `cart:${index}`);
  private readonly sets = new Map<string, VersionSet>();
  private readonly sessions = Array.from(
    { length: SESSION_COUNT },
    (): Session => ({ key: '', read: null }),
  );

  next(): Operation {
    const session = this.random.int(SESSION_COUNT);
    const state = this.sessions[session]!;
    const { key, read } = state;
    if (read !== null && this.random.chance(2 / 3)) {
      state.read = null;
      return this.put(session, key, read);
    }
    state.key = this.random.pick(this.keys);
    state.read = this.sets.get(state.key) ?? emptyVersionSet(false, 3);
    return { session, key: state.key, set: state.read, put: null };
  }

  private put(session: number, key: string, read: VersionSet): Operation {
    const { random, sets } = this;
    const isBlind = random.chance(0.1);
    const value = new Uint8Array(VALUE_SIZE).fill(random.int(256));
    const sibling = { value, timestamp: 0 };
    const context = isBlind ? [] : contextOf(read);
    const updated = updateVersionSet(
      sets.get(key) ?? read,
      context,
      createActorId(random.int(3), 1),
      sibling,
    );
    const siblingIndex = updated.siblings.findIndex((other) => other.value === value);
    // The values are copied because a real replica does not share buffers with the writer.
    const siblings = updated.siblings.map((other) => ({ ...other, value: other.value!.slice() }));
    const set = { ...updated, siblings };
    sets.set(key, set);
    return { session, key, set, put: { value, isBlind, siblingIndex } };
  }
}

/**
 * Reports operations to the oracle as the simulator does: the start and end of each operation, and
 * every committed record.
 */
class OracleDriver {
  readonly oracle = new Oracle({
    lastWriterWins: false,
    report: ({ message }) => {
      throw new Error(message);
    },
  });
  private readonly seen = new Array<readonly Write[]>(SESSION_COUNT).fill([]);
  private timeMs = 0;

  take({ session, key, set, put }: Operation): void {
    const { oracle } = this;
    const timeMs = ++this.timeMs;
    if (put === null) {
      const read = oracle.beginRead(key, true, timeMs, session);
      this.seen[session] = oracle.endRead(read, set, timeMs);
      return;
    }
    const seen = put.isBlind ? [] : this.seen[session]!;
    const write = oracle.beginWrite(key, put.value, seen, timeMs, session);
    const { actor, counter } = set.siblings[put.siblingIndex]!;
    oracle.bindDot(write, actor, counter, timeMs);
    oracle.checkSet(key, set, 'a commit');
    oracle.endWrite(write, 'ok', timeMs);
  }
}

const workload = new Workload();
const operations = Array.from({ length: OPERATION_COUNT }, () => workload.next());

await measure(
  "The simulator's consistency oracle, per operation",
  {
    'check a get or a put': () => {
      const driver = new OracleDriver();
      for (const operation of operations) driver.take(operation);
      return driver.oracle.lostWrites;
    },
  },
  OPERATION_COUNT,
);
