/**
 * Stores batches of jobs with generated ids. Each job is an independent write, which needs neither a
 * read nor an intent. The writes can complete in any order, so a batch blocks the claims of its own
 * jobs until the outcome of every write is known. Other jobs are not delayed.
 *
 * Invariant: no job of a batch is claimed while an earlier job of that batch may still be stored.
 */

import { show } from '../../core/base/check.ts';
import { FailureStreak } from '../../core/base/failure-streak.ts';
import { indefinite } from '../../core/errors.ts';
import { type ClusterMap, createItem, environmentOf, type Maps } from '../../maps/api/internal.ts';
import { retryTransient } from '../retry-transient.ts';
import type { AddRequest } from './protocol.ts';

/** The prefix of the name under which the jobs of a pending batch are blocked. */
export const BATCH_PREFIX = 'batch ';

const OPEN_MAP_COUNT_MAX = 256;

export class PendingBatches {
  private readonly maps: Maps;
  private readonly onEnded: (name: string) => void;
  private readonly names = new Set<string>();
  private readonly namesById = new Map<string, string>();
  /** The maps of recently used queues. Batches are small, so opening a map for each is expensive. */
  private readonly openMaps = new Map<string, ClusterMap<unknown>>();
  private batchCount = 0;

  /** @param onEnded Called with the name of a batch whose jobs can now be claimed. */
  constructor(maps: Maps, onEnded: (name: string) => void) {
    this.maps = maps;
    this.onEnded = onEnded;
  }

  has(name: string): boolean {
    return this.names.has(name);
  }

  /** Returns the name of the pending batch that contains a job, if there is one. */
  readonly nameOf = (id: string): string | undefined => this.namesById.get(id);

  /** @throws {RingletError} An error that is definite only if no job was stored. */
  async add({ queue, jobs }: AddRequest, timeoutMs: number): Promise<null> {
    const map = this.mapOf(queue);
    const name = BATCH_PREFIX + this.batchCount++;
    this.names.add(name);
    for (const [id] of jobs) this.namesById.set(id, name);
    const end = () => {
      this.names.delete(name);
      for (const [id] of jobs) this.namesById.delete(id);
      this.onEnded(name);
    };
    const results = await Promise.allSettled(
      jobs.map(([id, job]) => createItem(map, id, job, { timeoutMs })),
    );
    const failures = results.flatMap((result, index) =>
      result.status === 'rejected' ? [{ id: jobs[index]![0], error: result.reason }] : [],
    );
    const unknownIds = failures.filter(({ error }) => !error.definite).map(({ id }) => id);
    if (unknownIds.length === 0) end();
    else {
      // A write whose outcome is unknown is completed before its item can be read.
      const { time } = environmentOf(map);
      const streak = new FailureStreak(time, `Storing jobs in the queue ${show(queue)}`);
      const options = { time, failures: streak, shouldGiveUp: () => false };
      retryTransient(() => map.getMany(unknownIds), options).then(end, end);
    }
    if (failures.length === 0) return null;
    const { error } = failures[0]!;
    throw failures.length === jobs.length && unknownIds.length === 0 ? error : indefinite(error);
  }

  private mapOf(queue: string): ClusterMap<unknown> {
    const { openMaps } = this;
    if (!openMaps.has(queue)) {
      if (openMaps.size >= OPEN_MAP_COUNT_MAX) openMaps.clear();
      openMaps.set(queue, this.maps.map(queue));
    }
    return openMaps.get(queue)!;
  }
}
