/**
 * Parses one round's acknowledgment log and feeds it to the checkers that clusters use.
 * Lists go to a `ListChecker`, item changes and reads to an `ItemHistory`, and watch events to a
 * `WatchChecker`.
 */

import { mapPrefix, type PartitionId, type RecordKey } from '../../../lib/core/base/address.ts';
import { NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import { ListChecker, type Lists } from '../lists/list-checker.ts';
import type { Report } from '../supervisor/report.ts';
import { ItemHistory, type ItemOperation } from './item-history.ts';
import {
  type Decision,
  type Found,
  INDEX_DELAY_MS,
  type ItemNote,
  type Miss,
  nowUs,
  type Reading,
  type Told,
  type Value,
} from './item-notes.ts';
import { WatchChecker } from './watch-checker.ts';
import { orderWrites, STEP_US } from './write-order.ts';

/** The lists and items at the end of a round. */
export interface TableState {
  readonly lists: Lists;
  readonly items: Readonly<Record<string, Value>>;
}

const outcomes = { stored: 'done', refused: 'failed', unknown: 'open' } as const;

export class TableChecker {
  readonly log = new ListChecker();
  private readonly report: Report;
  /** The last attempt of each change. */
  private readonly decisions = new Map<string, Decision>();
  private readonly acknowledgedUs = new Map<string, number>();
  private readonly readings: Reading[] = [];
  private readonly misses: Miss[] = [];
  /** The changes that the watch reported, or `null` if there is no watch. */
  private told: Told[] | null = null;
  private declaredUs = 0;
  /** Gives the position of a write among all writes, once the round has ended. */
  private orderOf = orderWrites([], [], new Map());

  constructor(report: Report) {
    this.report = report;
  }

  note(line: string): void {
    if (line.startsWith('count ')) this.report.count(line.slice('count '.length));
    else if (line.startsWith('{')) this.take(JSON.parse(line));
    else this.log.note(line);
  }

  private take(note: ItemNote): void {
    if (note.type === 'decided') this.decisions.set(note.id, note);
    else if (note.type === 'acknowledged') this.acknowledgedUs.set(note.id, note.endedUs);
    else if (note.type === 'read') this.readings.push(note);
    else if (note.type === 'missed') this.misses.push(note);
    else if (note.type === 'declared') this.declaredUs = note.endedUs;
    else if (note.type === 'watching') this.told = [];
    else this.told!.push(note);
  }

  /** Checks the round against its final state, and returns the problems found. */
  check({ lists, items }: TableState): string[] {
    this.report.count('reads checked', this.readings.length);
    const keys = [...new Set([...this.decisions.values()].flatMap(({ writes }) => writes))];
    const last = new Map(keys.map((key) => [key, items[key] ?? null]));
    const endedUs = nowUs();
    for (const [key, value] of [...last, ...Object.entries(items)]) {
      this.readings.push({ type: 'read', beganUs: endedUs, endedUs, keys: [key], found: [value] });
    }
    this.orderOf = orderWrites([...this.decisions.values()], this.readings, this.acknowledgedUs);
    return [
      ...this.log.check('list.', lists),
      ...this.checkHistory(),
      ...this.checkIndex(),
      ...this.checkWatch(last),
    ];
  }

  private checkHistory(): string[] {
    const history = new ItemHistory();
    const notes = [...this.decisions.values(), ...this.readings];
    const operations = notes.map(({ keys, beganUs }) =>
      history.begin(keys.map(recordKeyOf), beganUs),
    );
    const numbers = new Map([...this.decisions.keys()].map((id, at) => [id, at]));
    const foundIds = new Set(notes.flatMap(({ found }) => found?.map((value) => value?.id)));
    const foundOf = (value: Found) =>
      value === null
        ? { sequenceNumber: 0, writer: -1 }
        : { sequenceNumber: this.orderOf(value), writer: numbers.get(value.id)! };
    for (const [at, note] of notes.entries()) {
      const operation = operations[at]!;
      if (note.type === 'read') operation.end('done', note.endedUs);
      else this.endChange(operation, note);
      // An attempt may start from a stale value. Only a successful write proves that the value was
      // current.
      const isSure = note.type === 'read' || operation.outcome === 'done' || foundIds.has(note.id);
      if (isSure) operation.found = note.found?.map(foundOf) ?? null;
    }
    const problem = history.check();
    if (problem === null) return [];
    const named = [...problem.matchAll(/\bo(\d+)/g)];
    const stories = named.map(([name, at]) => `${name} is ${JSON.stringify(notes[Number(at)])}`);
    return [[`not linearizable: ${problem}`, ...stories].join('; ')];
  }

  /**
   * Records a change's outcome. An unacknowledged change has no end time, because its request may
   * still arrive.
   */
  private endChange(operation: ItemOperation, decision: Decision): void {
    const { id, writes, deletes } = decision;
    const outcome = outcomes[this.log.outcomeOf(id)];
    operation.writes = writes.map(recordKeyOf);
    operation.deletes = deletes.map(recordKeyOf);
    const endedUs = this.acknowledgedUs.get(id) ?? Number.POSITIVE_INFINITY;
    operation.end(outcome, endedUs, outcome === 'done' ? this.orderOf(decision) : 0);
  }

  /**
   * Checks the index misses. Requests here are delayed beyond `indexDelayMs`, so a write that was
   * unaware of a new index may arrive after the backfill. Its writer then adds the entry, which is
   * therefore required only once the write is acknowledged.
   */
  private checkIndex(): string[] {
    const knownUs = this.declaredUs + (1000 * INDEX_DELAY_MS) / 2;
    return this.misses.flatMap(({ key, value: { shadedBy }, beganUs }) => {
      const isAware = this.decisions.get(shadedBy)!.sequenceNumber > knownUs;
      if (isAware || (this.acknowledgedUs.get(shadedBy) ?? beganUs) < beganUs) {
        return [`an index query missed ${key}, whose indexed field was written by ${shadedBy}`];
      }
      this.report.count('index misses explained by an in-doubt write that predates the index');
      return [];
    });
  }

  private checkWatch(last: ReadonlyMap<string, Found>): string[] {
    if (this.told === null) return [];
    this.report.count('watch events checked', this.told.length);
    const problems: string[] = [];
    const report = (problem: string) => problems.push(problem);
    const watch = new WatchChecker(report);
    const tell = (key: string, sequenceNumber: number, value: Found, before: Found) => {
      const change = {
        item: itemOf(sequenceNumber, value),
        before: bytesOf(before),
        isInitial: false,
      };
      watch.onChange({ ...change, recordKey: recordKeyOf(key) });
    };
    for (const key of last.keys()) tell(key, 0, null, null);
    /** The first and last sequence numbers that the watch reported for each item. */
    const spans = new Map<string, readonly [number, number]>();
    for (const { key, value, before } of this.told) {
      // A delete has no value to carry its time, so it is ordered just after the value that it
      // removed.
      const sequenceNumber = value
        ? this.orderOf(value)
        : (before ? this.orderOf(before) : 0) + STEP_US / 2;
      tell(key, sequenceNumber, value, before);
      spans.set(key, [spans.get(key)?.[0] ?? sequenceNumber, sequenceNumber]);
    }
    // Acknowledged writes are checked too, because a missed create and delete would leave no gap
    // between the reported changes.
    for (const decision of this.decisions.values()) {
      const { id, writes, deletes } = decision;
      const sequenceNumber = this.orderOf(decision);
      for (const key of this.acknowledgedUs.has(id) ? writes : []) {
        const [from, to] = spans.get(key) ?? [0, 0];
        const isDue = sequenceNumber > from && sequenceNumber < to && !deletes.includes(key);
        if (isDue) watch.onChanged(recordKeyOf(key), sequenceNumber);
      }
    }
    for (const [key, value] of last) watch.onRead(locationOf(key), itemOf(0, value));
    return problems;
  }
}

function recordKeyOf(key: string): RecordKey {
  return (mapPrefix('items') + key) as RecordKey;
}

function locationOf(key: string) {
  return { partition: 0 as PartitionId, recordKey: recordKeyOf(key) };
}

function itemOf(sequenceNumber: number, value: Found) {
  return { itemVersion: sequenceNumber, value: bytesOf(value), expiresMs: NO_EXPIRY };
}

function bytesOf(value: Found): Uint8Array | null {
  return value && Buffer.from(`${value.id} ${value.sequenceNumber}`);
}
