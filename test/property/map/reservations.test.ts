/** Runs random requests, cancellations and ordinary writes against the queue of reservations. */
import assert from 'node:assert/strict';
import test from 'ava';
import type { RecordKey } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { run, type Steps, Task } from '../../../lib/core/base/steps.ts';
import { sleepOf } from '../../../lib/core/base/time.ts';
import { RangeSet, rangeOfKey } from '../../../lib/maps/contract/format/range-set.ts';
import { Reservation, Reservations } from '../../../lib/maps/sequencer/pipeline/reservations.ts';
import type { TimedSettings } from '../../../lib/maps/sequencer/requests/timed-settings.ts';
import { seed } from '../../helpers/runner/seed.ts';

const KEYS = ['a', 'b', 'c', 'd'] as RecordKey[];
const HISTORY_COUNT = 200;
const STEP_COUNT = 40;

interface Request {
  readonly reservation: Reservation;
  readonly keys: readonly RecordKey[];
  readonly shared: readonly RecordKey[];
  /** The keys that it has reserved exclusively, including those in its range. */
  readonly exclusive: readonly RecordKey[];
  isGranted: boolean;
}

const intersects = (one: readonly RecordKey[], other: readonly RecordKey[]) =>
  one.some((key) => other.includes(key));

const excludes = (one: Request, other: Request) =>
  intersects(one.exclusive, [...other.exclusive, ...other.shared]) ||
  intersects(one.shared, other.exclusive);

/** The clock stands still, so no deadline or idle limit can resolve a deadlock. */
class History {
  readonly story: string[] = [];
  readonly errors: unknown[] = [];
  readonly queue = new Reservations({ nowMs: 0, sleep: sleepOf(() => {}) });
  /** The requests that have not been released, in the order of their arrival. */
  readonly requests: Request[] = [];
  /** The writes that have not passed, in the order of their arrival. */
  readonly writes: (readonly RecordKey[])[] = [];
  /** The number of calls that have not returned, including those of released requests. */
  waitingCount = 0;
  private readonly random: Prng;

  constructor(random: Prng) {
    this.random = random;
  }

  get holders(): Request[] {
    return this.requests.filter(({ isGranted }) => isGranted);
  }

  step(): void {
    const choice = this.random.int(10);
    if (choice < 4 || this.requests.length === 0) this.request();
    else if (choice < 6) this.write();
    else this.release(this.random.pick(choice < 9 ? this.holders : this.requests));
  }

  release(request: Request): void {
    this.story.push(`release ${request.reservation.name}`);
    this.requests.splice(this.requests.indexOf(request), 1);
    this.queue.release(request.reservation);
  }

  check(): void {
    if (this.errors.length > 0) throw this.errors[0];
    assert(this.waitingCount === 0 || this.holders.length > 0, 'a call waits without a holder');
  }

  private someKeys(): RecordKey[] {
    return [...new Set([this.random.pick(KEYS), this.random.pick(KEYS)])];
  }

  private request(): void {
    const { random } = this;
    const keys = this.someKeys();
    const first = random.int(KEYS.length);
    const inRange = random.int(5) === 0 ? KEYS.slice(first, first + 2) : [];
    const range = inRange.length > 0 ? [{ from: inRange[0]!, to: `${inRange.at(-1)}z` }] : [];
    const shared = keys.filter(() => random.int(3) > 0);
    const name = String(this.story.length);
    const ranges = new RangeSet([...keys.map(rangeOfKey), ...(range as RangeSet['wide'])]);
    const reservation = new Reservation(name, ranges, false, shared.map(rangeOfKey));
    const exclusive = [...keys.filter((key) => !shared.includes(key)), ...inRange];
    const request = { reservation, keys, shared, exclusive, isGranted: false };
    this.story.push(`request ${name}: keys [${keys}], shared [${shared}], range [${inRange}]`);
    this.requests.push(request);
    this.start(this.queue.acquire(reservation), () => {
      if (!reservation.isReleased) this.onGranted(request);
    });
  }

  private onGranted(request: Request): void {
    this.story.push(`granted ${request.reservation.name}`);
    assert(!this.holders.some((other) => excludes(request, other)), 'two holders conflict');
    for (const other of this.requests.slice(0, this.requests.indexOf(request))) {
      const isOvertaken = intersects(request.keys, other.keys) && excludes(request, other);
      assert(!isOvertaken, `it has overtaken request ${other.reservation.name}`);
    }
    request.isGranted = true;
  }

  private write(): void {
    const keys = this.someKeys();
    const found = this.holders.filter((one) => intersects(keys, [...one.keys, ...one.exclusive]));
    const settings = { caller: 'set', endMs: 1000, signal: null } as TimedSettings;
    this.story.push(`write [${keys}]`);
    this.writes.push(keys);
    this.start(this.queue.pass(keys, settings), () => {
      this.story.push(`passed [${keys}]`);
      assert(!found.some((one) => this.requests.includes(one)), 'a write has passed a holder');
      this.writes.splice(this.writes.indexOf(keys), 1);
    });
  }

  private start(steps: Steps<void>, onDone: () => void): void {
    this.waitingCount++;
    const checked = function* (this: History): Steps<void> {
      yield* steps;
      this.waitingCount--;
      onDone();
    };
    run(
      checked.call(this),
      () => {},
      (error) => this.errors.push(error),
    );
  }
}

test('random reservations exclude each other, keep their order and never deadlock', (t) => {
  const random = new Prng(seed);
  const reached = { sharing: 0, writeBehindReaders: 0 };
  for (let number = 0; number < HISTORY_COUNT; number++) {
    const history = new History(random);
    try {
      for (let step = 0; step < STEP_COUNT; step++) {
        history.step();
        history.check();
        const shared = history.holders.flatMap((holder) => holder.shared);
        const readTwice = shared.filter((key, at) => shared.indexOf(key) < at);
        if (readTwice.length > 0) reached.sharing++;
        if (intersects(readTwice, history.writes.flat())) reached.writeBehindReaders++;
      }
      while (history.holders.length > 0) {
        history.release(random.pick(history.holders));
        history.check();
      }
      const all = KEYS.map(rangeOfKey);
      const last = history.queue.acquire(new Reservation('last', new RangeSet(all), false));
      assert(history.queue.isEmpty && new Task(last).isDone, 'a lock has not been released');
    } catch (error) {
      t.fail(`seed ${seed}, history ${number}: ${error}\n${history.story.join('\n')}`);
    }
  }
  t.true(reached.sharing > 0 && reached.writeBehindReaders > 0, `seed ${seed}`);
});
