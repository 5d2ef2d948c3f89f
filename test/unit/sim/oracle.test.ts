/**
 * Tests the oracle, the simulator's consistency checker, with valid and invalid histories for each
 * invariant. A regular read is one whose quorum must overlap that of every write.
 */
import test from 'ava';
import { AssertionError } from '../../../lib/core/base/assert.ts';
import { NO_EXPIRY, type VersionSet } from '../../../lib/core/clock/version-set.ts';
import { type ActorId, createActorId } from '../../../lib/core/clock/version-vector.ts';
import {
  Oracle,
  type OracleChecker,
  type OracleViolation,
  type Read,
  type Write,
  type WriteOutcome,
} from '../../../lib/simulator/model-host/checkers/oracle.ts';

const A = createActorId(0, 0x3f);
const B = createActorId(1, 0x10);

interface WriteOptions {
  readonly key?: string;
  readonly value?: Uint8Array | null;
  readonly seen?: readonly Write[];
  readonly actor?: ActorId;
  /** `null`: no replica commits it. */
  readonly counter?: number | null;
  readonly outcome?: WriteOutcome;
  readonly session?: number | null;
}

/** An oracle and a clock. It remembers the values of writes, which the oracle does not. */
class Trial {
  readonly violations: OracleViolation[] = [];
  readonly oracle: Oracle;
  private readonly lastWriterWins: boolean;
  private readonly values = new Map<Write, Uint8Array | null>();
  private counter = 0;
  private timeMs = 0;

  constructor({ lastWriterWins = false } = {}) {
    this.lastWriterWins = lastWriterWins;
    this.oracle = new Oracle({
      lastWriterWins,
      report: (violation) => this.violations.push(violation),
    });
  }

  get checkers(): OracleChecker[] {
    return this.violations.map(({ checker }) => checker);
  }

  tick(): number {
    return ++this.timeMs;
  }

  write(options: WriteOptions = {}): Write {
    const { key = 'k', seen = [], actor = A, outcome = 'ok', session = null } = options;
    const counter = options.counter === undefined ? ++this.counter : options.counter;
    const value = options.value === undefined ? Uint8Array.of(this.counter) : options.value;
    const write = this.oracle.beginWrite(key, value, seen, this.tick(), session);
    this.values.set(write, value);
    if (counter !== null) this.oracle.bindDot(write, actor, counter, this.tick());
    if (outcome !== 'pending') this.end(write, outcome);
    return write;
  }

  end(write: Write, outcome: Exclude<WriteOutcome, 'pending'>): void {
    this.oracle.endWrite(write, outcome, this.tick());
  }

  /** A set that holds `writes`, as they were written. */
  set(...writes: readonly Write[]): VersionSet {
    const { lastWriterWins } = this;
    const siblings = writes.map((write) => ({
      ...write.dot!,
      value: this.values.get(write)!,
      expiresMs: NO_EXPIRY,
    }));
    return { lastWriterWins, replicationFactor: 3, vector: [], siblings };
  }

  begin(isRegular = true, session: number | null = null, isToken = false): Read {
    return this.oracle.beginRead('k', isRegular, this.tick(), session, isToken);
  }

  /** A node removes its record, which holds `writes`. */
  remove(...writes: readonly Write[]): void {
    this.oracle.recordRemoval('k', this.set(...writes));
  }

  delete(...seen: readonly Write[]): Write {
    return this.write({ value: null, seen });
  }

  endRead(read: Read, ...writes: readonly Write[]): readonly Write[] {
    return this.oracle.endRead(read, this.set(...writes), this.tick());
  }

  /** A read that sees `writes`. */
  read(isRegular: boolean, session: number | null, ...writes: readonly Write[]): void {
    this.endRead(this.begin(isRegular, session), ...writes);
  }

  /** Checks the final state, in which the replicas hold `writes`. */
  rest(...writes: readonly Write[]): void {
    this.oracle.checkFinal('k', this.set(...writes), this.tick());
  }
}

/** A history, and the violations that the oracle must find in it. */
interface Case {
  readonly title: string;
  readonly play: (trial: Trial) => void;
  readonly found: readonly OracleChecker[];
}

function cases(kind: string, options: { lastWriterWins: boolean }, list: readonly Case[]): void {
  for (const { title, play, found } of list) {
    test(`consistency checker (${kind}): ${title}`, (t) => {
      const trial = new Trial(options);
      play(trial);
      t.deepEqual(trial.checkers, found);
    });
  }
}

cases('siblings', { lastWriterWins: false }, [
  // ---------------------------------------------------------------------------- I1 lost write
  {
    title: 'accepts a final state that has all acknowledged writes',
    play: (trial) => trial.rest(trial.write(), trial.write()),
    found: [],
  },
  {
    title: 'reports a missing acknowledged write as lost',
    play: (trial) => {
      const kept = trial.write();
      trial.write();
      trial.rest(kept);
    },
    found: ['I1 lost write'],
  },
  {
    title: 'reports every acknowledged write as lost if no replica has the key',
    play: (trial) => {
      trial.write();
      trial.write();
      trial.oracle.checkFinal('k', null, trial.tick());
    },
    found: ['I1 lost write', 'I1 lost write'],
  },
  {
    title: 'accepts that a causal successor replaces an acknowledged write',
    play: (trial) => {
      const first = trial.write();
      const second = trial.write({ seen: [first] });
      trial.rest(trial.write({ seen: [second] }));
    },
    found: [],
  },
  {
    title: 'accepts that a stored in-doubt write replaces an acknowledged write',
    play: (trial) => trial.rest(trial.write({ seen: [trial.write()], outcome: 'info' })),
    found: [],
  },
  {
    title: 'reports an acknowledged write as lost if its successor is also missing',
    play: (trial) => {
      trial.write({ seen: [trial.write()], outcome: 'info' });
      trial.rest();
    },
    found: ['I1 lost write'],
  },
  {
    title: 'reports a write as lost if a concurrent write has overwritten it',
    play: (trial) => {
      const seen = trial.write();
      trial.write();
      trial.rest(trial.write({ seen: [seen] }));
    },
    found: ['I1 lost write'],
  },
  {
    title: 'reports an acknowledged write that no replica committed as lost',
    play: (trial) => {
      trial.write({ counter: null });
      trial.rest();
    },
    found: ['I1 lost write'],
  },
  {
    title: 'reports a missing tombstone as a lost write',
    play: (trial) => {
      trial.write({ value: null });
      trial.rest();
    },
    found: ['I1 lost write'],
  },
  {
    title: 'accepts that in-doubt, failed and in-flight writes are missing',
    play: (trial) => {
      trial.write({ outcome: 'info' });
      trial.write({ outcome: 'pending' });
      trial.write({ outcome: 'fail', counter: null });
      trial.rest();
    },
    found: [],
  },
  {
    title: 'reports each lost write only once',
    play: (trial) => {
      trial.write();
      trial.rest();
      trial.rest();
      trial.read(true, null);
    },
    found: ['I1 lost write'],
  },
  // -------------------------------------------------------------------------- I2 resurrection
  {
    title: 'reports a value that reappears after an acknowledged delete',
    play: (trial) => {
      const value = trial.write();
      trial.write({ seen: [value], value: null });
      trial.rest(value);
    },
    found: ['I2 resurrection', 'I1 lost write'],
  },
  {
    title: 'reports a write that reappears as a sibling of its indirect successor',
    play: (trial) => {
      const first = trial.write({ outcome: 'info' });
      const second = trial.write({ seen: [first], outcome: 'info' });
      const third = trial.write({ seen: [second] });
      trial.rest(third, first);
    },
    found: ['I5 ordered siblings', 'I2 resurrection'],
  },
  {
    title: 'accepts that a value survives an in-doubt delete',
    play: (trial) => {
      const value = trial.write();
      trial.write({ seen: [value], value: null, outcome: 'info' });
      trial.read(true, null, value);
      trial.rest(value);
    },
    found: [],
  },
  {
    title: 'reports a quorum read that returns a previously deleted value',
    play: (trial) => {
      const value = trial.write();
      const tombstone = trial.write({ seen: [value], value: null });
      trial.read(true, null, value);
      trial.rest(tombstone);
    },
    found: ['I8 stale read', 'I2 resurrection'],
  },
  {
    title: 'accepts a quorum read of a value that is concurrently deleted',
    play: (trial) => {
      const value = trial.write();
      const read = trial.begin();
      trial.write({ seen: [value], value: null });
      trial.endRead(read, value);
    },
    found: [],
  },
  {
    title: 'accepts a superseded value from a read without overlapping quorums',
    play: (trial) => {
      const value = trial.write();
      trial.write({ seen: [value] });
      trial.read(false, null, value);
    },
    found: [],
  },
  // ---------------------------------------------------------------------------- I3 invention
  {
    title: 'accepts a read that returns in-flight and in-doubt writes',
    play: (trial) => {
      trial.read(true, null, trial.write({ outcome: 'pending' }), trial.write({ outcome: 'info' }));
    },
    found: [],
  },
  {
    title: 'reports a version that no write created',
    play: (trial) => {
      const siblings = [{ actor: A, counter: 7, value: null, expiresMs: NO_EXPIRY }];
      trial.oracle.checkSet(
        'k',
        { lastWriterWins: false, replicationFactor: 3, vector: [], siblings },
        'a copy',
      );
    },
    found: ['I3 invention'],
  },
  {
    title: 'reports a version that belongs to another key',
    play: (trial) => {
      const set = trial.set(trial.write({ key: 'other' }));
      trial.oracle.checkSet('k', set, 'a copy');
    },
    found: ['I3 invention'],
  },
  {
    title: 'reports every stored value that differs from the one that was written',
    play: (trial) => {
      const write = trial.write({ value: Uint8Array.of(1, 2, 3) });
      const tombstone = trial.write({ value: null });
      trial.read(true, null, write, tombstone);
      for (const value of [Uint8Array.of(1, 2, 4), Uint8Array.of(1, 2), null]) {
        const siblings = [{ ...write.dot!, value, expiresMs: NO_EXPIRY }];
        trial.oracle.checkSet(
          'k',
          { lastWriterWins: false, replicationFactor: 3, vector: [], siblings },
          'a copy',
        );
      }
      const siblings = [{ ...tombstone.dot!, value: new Uint8Array(0), expiresMs: NO_EXPIRY }];
      trial.oracle.checkSet(
        'k',
        { lastWriterWins: false, replicationFactor: 3, vector: [], siblings },
        'a copy',
      );
    },
    found: ['I3 invention', 'I3 invention', 'I3 invention', 'I3 invention'],
  },
  {
    title: 'reports a stored write once it has failed with a definite error',
    play: (trial) => {
      const write = trial.write({ outcome: 'pending' });
      trial.oracle.checkSet('k', trial.set(write), 'a copy');
      trial.end(write, 'fail');
      trial.oracle.checkSet('k', trial.set(write), 'a copy');
    },
    found: ['I3 invention'],
  },
  // ------------------------------------------------------------------ I5 concurrent siblings
  {
    title: 'accepts concurrent siblings with a common ancestor',
    play: (trial) => {
      const root = trial.write();
      const writes = [0, 1, 2].map(() => trial.write({ seen: [root] }));
      trial.oracle.checkSet('k', trial.set(...writes), 'a copy');
    },
    found: [],
  },
  {
    title: 'reports a write that is a sibling of its direct successor',
    play: (trial) => {
      const first = trial.write();
      trial.oracle.checkSet('k', trial.set(first, trial.write({ seen: [first] })), 'a copy');
    },
    found: ['I5 ordered siblings'],
  },
  {
    title: 'reports siblings that are causally ordered through a chain of writes',
    play: (trial) => {
      const first = trial.write({ outcome: 'info' });
      const second = trial.write({ seen: [first], outcome: 'info' });
      const third = trial.write({ seen: [second] });
      const last = trial.write({ seen: [third], outcome: 'pending' });
      const other = trial.write();
      trial.oracle.checkSet('k', trial.set(other, first, last), 'a copy');
    },
    found: ['I5 ordered siblings'],
  },
  {
    title: 'accepts a superseded sibling only if it was superseded before a rollback',
    play: (trial) => {
      const first = trial.write();
      const second = trial.write({ seen: [first] });
      trial.oracle.recordRollback();
      const third = trial.write({ seen: [second] });
      trial.oracle.checkSet('k', trial.set(first, third), 'a copy');
      trial.oracle.checkSet('k', trial.set(second, third), 'a copy');
    },
    found: ['I5 ordered siblings'],
  },
  {
    title: 'accepts superseded siblings on a stale replica if they are concurrent',
    play: (trial) => {
      const [a, b] = [trial.write(), trial.write()];
      trial.write({ seen: [a] });
      trial.write({ seen: [a, b] });
      trial.oracle.checkSet('k', trial.set(a, b), 'a copy');
    },
    found: [],
  },
  {
    title: 'reports a duplicate sibling',
    play: (trial) => {
      const write = trial.write();
      trial.oracle.checkSet('k', trial.set(write, write), 'a copy');
    },
    found: ['I5 ordered siblings'],
  },
  // --------------------------------------------------------------------------------- I6 dots
  {
    title: 'reports two writes that get the same version (dot)',
    play: (trial) => {
      trial.write({ counter: 1 });
      trial.write({ counter: 1, outcome: 'pending' });
    },
    found: ['I6 dot reuse'],
  },
  {
    title: 'accepts the same version counter for different actors or keys',
    play: (trial) => {
      trial.write({ counter: 1 });
      trial.write({ counter: 1, actor: B });
      trial.write({ counter: 1, key: 'other' });
    },
    found: [],
  },
  {
    title: 'reports a write that gets two versions (dots)',
    play: (trial) => {
      const write = trial.write({ outcome: 'pending' });
      trial.oracle.bindDot(write, B, 1);
    },
    found: ['I6 dot reuse'],
  },
  {
    title: 'accepts a write that is committed twice with the same version (dot)',
    play: (trial) => {
      const write = trial.write({ counter: 4 });
      trial.oracle.bindDot(write, A, 4);
    },
    found: [],
  },
  // ------------------------------------------------------------------------------ I7 session
  {
    title: 'reports a quorum read that violates read-your-writes',
    play: (trial) => {
      trial.write({ session: 1 });
      trial.read(true, 1);
    },
    found: ['I7 session'],
  },
  {
    title:
      "accepts a weak read that misses its session's write, and a reread that misses an in-flight write",
    play: (trial) => {
      const first = trial.write({ session: 1 });
      trial.read(false, 1);
      const open = trial.write({ outcome: 'pending' });
      trial.read(true, 2, first, open);
      trial.read(true, 2, first);
    },
    found: [],
  },
  // --------------------------------------------------------------------------- I8 regularity
  {
    title: 'reports a quorum read that misses an acknowledged write',
    play: (trial) => {
      const kept = trial.write();
      trial.write({ session: 2 });
      trial.read(true, 1, kept);
    },
    found: ['I8 stale read'],
  },
  {
    title:
      'accepts a quorum read that returns an unacknowledged successor of an acknowledged write',
    play: (trial) => {
      const first = trial.write();
      const read = trial.begin();
      const second = trial.write({ seen: [first], outcome: 'pending' });
      trial.endRead(read, trial.write({ seen: [second], outcome: 'info' }));
    },
    found: [],
  },
  {
    title: 'accepts a quorum read that misses a concurrently acknowledged write',
    play: (trial) => {
      const write = trial.write({ outcome: 'pending' });
      const read = trial.begin();
      trial.end(write, 'ok');
      trial.endRead(read);
    },
    found: [],
  },
  {
    title: 'reports a quorum read that returns neither a write nor its concurrent successor',
    play: (trial) => {
      const first = trial.write();
      const read = trial.begin();
      trial.write({ seen: [first] });
      trial.endRead(read);
    },
    found: ['I8 stale read'],
  },
  {
    title: 'accepts that weak and failed reads miss acknowledged writes',
    play: (trial) => {
      trial.write();
      trial.read(false, null);
      trial.oracle.failRead(trial.begin(), trial.tick());
    },
    found: [],
  },
  // --------------------------------------------------------------------- I18 dishonest error
  {
    title: 'reports a definite error for a write that was already committed',
    play: (trial) => {
      trial.write({ outcome: 'fail' });
      trial.rest();
      trial.rest();
    },
    found: ['I18 dishonest error'],
  },
  {
    title: 'reports a write that is committed after its definite error',
    play: (trial) => {
      const write = trial.write({ outcome: 'fail', counter: null });
      trial.oracle.bindDot(write, A, 1);
      trial.rest();
    },
    found: ['I18 dishonest error'],
  },
  {
    title: 'accepts a definite error for a write that was never committed',
    play: (trial) => {
      trial.write({ outcome: 'fail', counter: null });
      trial.rest();
    },
    found: [],
  },
]);

cases('last writer wins', { lastWriterWins: true }, [
  {
    title: 'accepts that a later write replaces acknowledged writes',
    play: (trial) => {
      trial.write({ counter: 10 });
      trial.write({ counter: 10, actor: B });
      const last = trial.write({ counter: 11, outcome: 'info' });
      trial.read(true, null, last);
      trial.rest(last);
    },
    found: [],
  },
  {
    title: 'reports an acknowledged write that loses to an earlier one',
    play: (trial) => {
      const first = trial.write({ counter: 10 });
      trial.write({ counter: 10, actor: B });
      trial.read(true, null, first);
      trial.rest(first);
    },
    found: ['I8 stale read', 'I1 lost write'],
  },
  {
    title: 'reports the loss of the last acknowledged write',
    play: (trial) => {
      trial.write();
      trial.rest();
    },
    found: ['I1 lost write'],
  },
  {
    title: 'reports an overwritten value that reappears, even with a higher timestamp',
    play: (trial) => {
      const first = trial.write({ counter: 10 });
      trial.write({ counter: 9, seen: [first] });
      trial.read(true, null, first);
      trial.rest(first);
    },
    found: ['I2 resurrection', 'I2 resurrection'],
  },
  {
    title: 'reports a record with two siblings',
    play: (trial) => trial.oracle.checkSet('k', trial.set(trial.write(), trial.write()), 'a copy'),
    found: ['I5 ordered siblings'],
  },
  {
    title: 'reports fabricated values, reused versions and false definite errors',
    play: (trial) => {
      const write = trial.write({ counter: 10, outcome: 'fail' });
      const siblings = [{ ...write.dot!, value: null, expiresMs: NO_EXPIRY }];
      trial.oracle.checkSet(
        'k',
        { lastWriterWins: true, replicationFactor: 3, vector: [], siblings },
        'a copy',
      );
      trial.write({ counter: 10 });
      trial.oracle.checkFinal('k', trial.set(trial.write({ counter: 11 })), trial.tick());
    },
    found: ['I3 invention', 'I3 invention', 'I6 dot reuse', 'I18 dishonest error'],
  },
]);

test('consistency checker (last writer wins): counts each write that a concurrent write discards once', (t) => {
  const trial = new Trial({ lastWriterWins: true });
  const seen = trial.write({ counter: 1 });
  trial.write({ counter: 2 });
  trial.write({ counter: 3, outcome: 'info' });
  const last = trial.write({ counter: 4, seen: [seen] });
  trial.rest(last);
  t.is(trial.oracle.lostWrites, 1);
  trial.rest(last);
  t.is(trial.oracle.lostWrites, 1);
  const newer = trial.write({ counter: 5 });
  trial.rest(newer);
  t.is(trial.oracle.lostWrites, 2);
  t.deepEqual(trial.violations, []);
});

test('consistency checker: beyond the fault model, lost writes and stale reads are counted but not reported', (t) => {
  const trial = new Trial();
  const value = trial.write({ session: 1 });
  trial.write({ seen: [value], session: 1 });
  trial.oracle.waive('all copies were wiped', 'k');
  t.false(trial.oracle.isWithinModel('k'));
  t.true(trial.oracle.isWithinModel('other'));
  trial.read(true, 1, value);
  trial.rest(value);
  t.deepEqual(trial.violations, []);
  t.is(trial.oracle.lostWrites, 1);
  t.is(trial.oracle.staleReads, 1);

  const failed = trial.write({ outcome: 'fail', counter: 1 });
  trial.rest(trial.write({ seen: [failed] }), failed);
  t.deepEqual(trial.checkers, [
    'I6 dot reuse',
    'I3 invention',
    'I5 ordered siblings',
    'I18 dishonest error',
  ]);
});

test('consistency checker: durability can be waived for all keys of a run', (t) => {
  const trial = new Trial();
  trial.write();
  trial.write({ key: 'other' });
  trial.oracle.waive('every disk was wiped');
  trial.rest();
  trial.oracle.checkFinal('other', null, trial.tick());
  t.deepEqual(trial.violations, []);
  t.is(trial.oracle.lostWrites, 2);
  t.false(trial.oracle.isWithinModel('third'));
});

cases('tombstone GC', { lastWriterWins: false }, [
  {
    title: 'accepts that a garbage-collected tombstone and its deleted value are missing',
    play: (trial) => {
      const value = trial.write();
      trial.remove(trial.delete(value));
      trial.read(true, null);
      trial.rest();
    },
    found: [],
  },
  {
    title: 'reports a deleted value that reappears after its tombstone is garbage-collected',
    play: (trial) => {
      const value = trial.write();
      trial.remove(trial.delete(value));
      trial.read(true, null, value);
      trial.rest(value);
    },
    found: ['I2 resurrection', 'I2 resurrection'],
  },
  {
    title: 'reports a missing tombstone that was never garbage-collected',
    play: (trial) => {
      trial.delete(trial.write());
      trial.rest();
    },
    found: ['I1 lost write'],
  },
  {
    title: 'reports the removal of a record that has a live value alongside its tombstone',
    play: (trial) => {
      const [value, tombstone] = [trial.write(), trial.delete()];
      trial.remove(value, tombstone);
      trial.rest(tombstone);
    },
    found: ['I1 lost write'],
  },
  {
    title: 'reports the loss of a value that was concurrent with a garbage-collected tombstone',
    play: (trial) => {
      const [first, other] = [trial.write(), trial.write()];
      trial.remove(trial.delete(first));
      trial.rest();
      trial.rest(other);
    },
    found: ['I1 lost write'],
  },
  {
    title: 'treats an in-doubt delete as applied once its tombstone is garbage-collected',
    play: (trial) => {
      const value = trial.write();
      const tombstone = trial.write({ value: null, seen: [value], outcome: 'info' });
      trial.remove(tombstone);
      trial.rest();
    },
    found: [],
  },
  {
    title: 'accepts a delete that is acknowledged after its tombstone is garbage-collected',
    play: (trial) => {
      const tombstone = trial.write({ value: null, seen: [trial.write()], outcome: 'pending' });
      trial.remove(tombstone);
      trial.end(tombstone, 'ok');
      trial.read(true, null);
      trial.rest();
    },
    found: [],
  },
  {
    title: 'accepts an empty read that overlaps the garbage collection of a tombstone',
    play: (trial) => {
      const value = trial.write();
      const early = trial.begin();
      const tombstone = trial.delete(value);
      const late = trial.begin();
      trial.remove(tombstone);
      trial.endRead(early);
      trial.endRead(late);
    },
    found: [],
  },
  {
    title: 'reports the loss of a write that follows the garbage collection of its key',
    play: (trial) => {
      trial.remove(trial.delete(trial.write()));
      const again = trial.write();
      trial.read(true, null);
      trial.rest();
      trial.rest(again);
    },
    found: ['I8 stale read', 'I1 lost write'],
  },
]);

test('consistency checker (last writer wins): after tombstone GC, only newer writes must be present', (t) => {
  const trial = new Trial({ lastWriterWins: true });
  const value = trial.write({ counter: 5, session: 1 });
  const tombstone = trial.write({ counter: 6, value: null, seen: [value] });
  trial.remove(tombstone);
  trial.read(true, 1);
  trial.rest();
  const newer = trial.write({ counter: 7 });
  trial.rest();
  t.deepEqual(trial.checkers, ['I1 lost write']);
  trial.rest(newer);
  t.is(trial.oracle.staleReads, 0);
  t.is(trial.oracle.lostWrites, 1);
});

cases('session tokens', { lastWriterWins: false }, [
  {
    title: "reports a read with a token that misses its session's earlier writes or reads",
    play: (trial) => {
      trial.write({ session: 1 });
      trial.endRead(trial.begin(false, 1, true));
      const other = trial.write();
      trial.read(false, 2, other);
      trial.endRead(trial.begin(false, 2, true));
    },
    found: ['I7 session', 'I7 session'],
  },
  {
    title: 'accepts a stale read without a token, or in a new session',
    play: (trial) => {
      trial.write({ session: 1 });
      trial.endRead(trial.begin(false, 1, false));
      trial.endRead(trial.begin(false, 2, true));
    },
    found: [],
  },
  {
    title: 'accepts that a session misses unacknowledged or garbage-collected writes',
    play: (trial) => {
      trial.read(false, 1, trial.write({ outcome: 'info' }));
      trial.endRead(trial.begin(false, 1, true));
      const tombstone = trial.delete(trial.write({ session: 1 }));
      trial.remove(tombstone);
      trial.endRead(trial.begin(false, 1, true));
    },
    found: [],
  },
  {
    title: 'waives session guarantees beyond the fault model',
    play: (trial) => {
      trial.write({ session: 1 });
      trial.oracle.waive('all copies were wiped', 'k');
      trial.endRead(trial.begin(false, 1, true));
    },
    found: [],
  },
]);

test("consistency checker: counts weak reads that miss their session's earlier writes or reads as stale", (t) => {
  const trial = new Trial();
  const { oracle } = trial;
  const own = trial.write({ session: 1 });
  trial.read(false, 2);
  t.is(oracle.staleReads, 0, 'sessions are independent');
  trial.read(false, 1);
  t.is(oracle.staleReads, 1, 'the session missed its own write');
  trial.read(false, 1);
  t.is(oracle.staleReads, 2, 'a second stale read is also counted');
  const open = trial.write({ seen: [own], outcome: 'info', session: 2 });
  trial.read(false, 1, open);
  t.is(oracle.staleReads, 2, 'seeing its successor is enough');
  trial.read(false, 1, own);
  t.is(oracle.staleReads, 3, 'the session missed a value that it had read before');
  trial.read(false, null);
  t.is(oracle.staleReads, 3, 'reads without a session are not checked');
  t.deepEqual(trial.violations, []);
});

test("consistency checker (last writer wins): counts a read older than its session's newest version as stale", (t) => {
  const trial = new Trial({ lastWriterWins: true });
  const own = trial.write({ counter: 5, session: 1 });
  const newer = trial.write({ counter: 6 });
  trial.write({ counter: 4, session: 1 });
  trial.read(false, 1, newer);
  t.is(trial.oracle.staleReads, 0);
  trial.read(false, 1, own);
  t.is(trial.oracle.staleReads, 1);
});

test('consistency checker: endRead() returns the writes that were read, including tombstones', (t) => {
  const trial = new Trial();
  const writes = [trial.write(), trial.write({ value: null })];
  t.deepEqual(trial.endRead(trial.begin(), ...writes), writes);
  t.deepEqual(trial.oracle.endRead(trial.begin(false), null, trial.tick()), []);
  const unknown = { actor: B, counter: 9, value: null, expiresMs: NO_EXPIRY };
  const siblings = [...trial.set(...writes).siblings, unknown];
  const set = { lastWriterWins: false, replicationFactor: 3, vector: [], siblings };
  t.deepEqual(trial.oracle.endRead(trial.begin(), set, trial.tick()), writes);
});

test('consistency checker: counts reads, and acknowledged, in-doubt and failed writes', (t) => {
  const trial = new Trial();
  for (const outcome of ['ok', 'ok', 'ok', 'info', 'info', 'pending'] as const) {
    trial.write({ outcome });
  }
  trial.write({ outcome: 'fail', counter: null });
  trial.read(false, null);
  trial.oracle.failRead(trial.begin());
  const { acknowledgedWrites, indefiniteWrites, failedWrites, reads } = trial.oracle;
  t.deepEqual([acknowledgedWrites, indefiniteWrites, failedWrites, reads], [3, 2, 1, 1]);
});

test('consistency checker: the report of a lost write includes the timeline of its key', (t) => {
  const trial = new Trial();
  const lost = trial.write({ session: 7 });
  trial.write({ outcome: 'info', counter: null });
  trial.read(true, 8, lost);
  trial.oracle.failRead(trial.begin(false), trial.tick());
  const tombstone = trial.write({ value: null, outcome: 'pending', actor: B });
  trial.rest(tombstone);
  t.is(trial.violations.length, 1);
  const { checker, key, message, story } = trial.violations[0]!;
  t.is(checker, 'I1 lost write');
  t.is(key, 'k');
  t.is(message, 'w0 was acknowledged but is missing after recovery: the replicas hold w9');
  t.deepEqual(story, [
    '1.000 ms  w0 starts in session 7: a put of 1 bytes, with nothing in its context',
    '2.000 ms  w0 is committed as a.3f:1',
    '3.000 ms  w0 is acknowledged',
    '4.000 ms  w3 starts: a put of 1 bytes, with nothing in its context',
    '5.000 ms  w3 fails, but may have been applied',
    '7.000 ms  a read in session 8 that started at 6.000 ms returns w0',
    '9.000 ms  a read with no consistency guarantee that started at 8.000 ms fails',
    '10.000 ms  w9 starts: a delete, with nothing in its context',
    '11.000 ms  w9 is committed as b.10:2',
  ]);
});

test('consistency checker: a timeline has the last 32 events and all events of the affected writes', (t) => {
  const trial = new Trial();
  const lost = trial.write();
  let last = trial.write();
  for (let count = 0; count < 100; count++) last = trial.write({ seen: [last] });
  trial.rest(last);
  const { story } = trial.violations[0]!;
  t.deepEqual(
    story.slice(0, 3).map((line) => line.replace(/.* ms {2}/, '')),
    [
      'w0 starts: a put of 1 bytes, with nothing in its context',
      'w0 is committed as a.3f:1',
      'w0 is acknowledged',
    ],
  );
  t.is(story.length, 3 + 32);
  t.true(story.at(-1)!.endsWith(`w${last.id} is acknowledged`));
  t.is(lost.id, 0);
});

test('consistency checker: the location of a record is computed only for a violation', (t) => {
  const trial = new Trial();
  const write = trial.write();
  trial.oracle.checkSet('k', trial.set(write), () => t.fail());
  trial.oracle.checkSet('k', trial.set(write, write), () => 'the copy of node b');
  t.regex(trial.violations[0]!.message, /\(in the copy of node b\)$/);
});

test('consistency checker: misuse, such as ending an operation twice, fails an assertion', (t) => {
  const trial = new Trial();
  const write = trial.write();
  const read = trial.begin();
  trial.endRead(read);
  for (const mistake of [
    () => trial.end(write, 'info'),
    () => trial.endRead(read),
    () => trial.oracle.failRead(read),
    () => trial.write({ key: 'other', seen: [write] }),
  ]) {
    t.throws(mistake, { instanceOf: AssertionError });
  }
});
