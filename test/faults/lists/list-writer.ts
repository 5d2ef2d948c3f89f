/**
 * Appends to lists in a map with updates and transactions. It logs `try ID LIST...` before each
 * change and `OUTCOME ID` after it, from which a `ListChecker` in another process derives what the
 * lists must contain.
 */

import type { Prng } from '../../../lib/core/base/prng.ts';
import type { ClusterMap, MapStore } from '../../../lib/index.ts';
import type { Outcome } from '../supervisor/ack-log.ts';
import { record } from '../supervisor/workload.ts';
import type { Lists } from './list-checker.ts';

/** The number of lists in each round. */
const LIST_COUNT = 16;

export class ListWriter {
  private readonly store: MapStore;
  private readonly name: string;
  private readonly random: Prng;
  private readonly outcomeOf: (error: unknown) => Outcome;
  private readonly lists;
  private changeCount = 0;
  /** For each key, the number of its latest change whose outcome is unknown. */
  private readonly doubts = new Map<string, number>();

  /**
   * @param name A name that is unique among the processes.
   * @param outcomeOf Classifies the error of a failed change.
   */
  constructor(store: MapStore, name: string, random: Prng, outcomeOf: (error: unknown) => Outcome) {
    this.store = store;
    this.name = name;
    this.random = random;
    this.outcomeOf = outcomeOf;
    this.lists = store.map<string[]>('lists');
  }

  /**
   * Runs a write under a new ID, and logs the attempt and its outcome.
   * @param lists The lists to which `write` appends the ID.
   * @param keys The keys that `write` changes.
   */
  async change(
    lists: readonly string[],
    write: (id: string) => Promise<unknown>,
    keys = lists,
  ): Promise<Outcome> {
    const number = this.changeCount++;
    const id = `${this.name}.${number}`;
    record(`try ${id} ${lists.join(' ')}`);
    const outcome = await write(id).then((): Outcome => 'stored', this.outcomeOf);
    record(`${outcome} ${id}`);
    for (const key of outcome === 'unknown' ? keys : [])
      this.doubts.set(key, Math.max(number, this.doubts.get(key) ?? 0));
    return outcome;
  }

  /** Returns `null` if a failover fails the read because it could see a later write of this process. */
  async get<Value>(map: ClusterMap<Value>, key: string, absent: Value): Promise<Value | null> {
    const nextNumber = this.changeCount;
    try {
      return (await map.get(key)) ?? absent;
    } catch (error) {
      const isOvertaken = (this.doubts.get(key) ?? -1) >= nextNumber;
      if (isOvertaken && (error as { code?: string }).code === 'RINGLET_NODE_STOPPED') return null;
      throw error;
    }
  }

  async append(round: string): Promise<void> {
    const { lists, name } = this;
    const list = `${round}.${this.random.int(LIST_COUNT)}`;
    const write = (id: string) => lists.update(list, (ids = []) => [...ids, id]);
    if ((await this.change([list], write)) !== 'stored') return;
    const ids = await this.get(lists, list, []);
    if (ids !== null && !ids.some((one) => one.startsWith(`${name}.`))) {
      record(`problem stale read: list ${list} is missing this process's own write`);
    }
  }

  async appendTwice(round: string): Promise<void> {
    const first = this.random.int(LIST_COUNT);
    const names = [first, first + 1].map((index) => `${round}.${index % LIST_COUNT}`);
    await this.change(names, (id) =>
      this.store.transaction(
        names.map((list) => [this.lists, list] as const),
        (found) => found.map((ids) => [...(ids ?? []), id]),
      ),
    );
  }

  async read(round: string): Promise<Lists> {
    const keys = Array.from({ length: LIST_COUNT }, (_, index) => `${round}.${index}`);
    const values = await this.lists.getMany(keys);
    return Object.fromEntries(keys.map((key, index) => [key, values[index] ?? []]));
  }
}
