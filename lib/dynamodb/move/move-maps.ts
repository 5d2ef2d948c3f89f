/**
 * Online migration of maps between any two stores, while applications keep writing to the source.
 * It copies the items, follows changes until the source is idle, and then compares both sides.
 *
 * Invariant: the results come from a comparison after which nothing was left to copy. If an
 * application writes during the comparison, the migration goes back to following changes.
 */

import { setTimeout } from 'node:timers/promises';
import { isTransient } from '../../core/base/transient.ts';
import { problemOf } from '../../core/errors.ts';
import { mapsToCopy } from './copy-indexes.ts';
import { MapMove, type MapMoveContext, type MapResult } from './map-move.ts';

/** The longest interval between polls for changes. */
const POLL_MS_MAX = 100;
/**
 * The interval at which maps are listed again to find new ones. On a table, each listing costs
 * several queries per map.
 */
const LIST_MS = 5000;
/**
 * The number of consecutive failures after which the migration gives up. Most failures take a full
 * request timeout.
 */
const FAILURE_COUNT_MAX = 12;
const RETRY_DELAY_MS = 250;

export interface MapsMoveOptions extends MapMoveContext {
  /**
   * The maps to migrate. `null` means all maps on either side, including those that are created
   * during the migration.
   */
  readonly names: readonly string[] | null;
  /** The source counts as idle once nothing has changed for this long. */
  readonly quietMs: number;
  readonly signal: AbortSignal;
  /** Called before each use of the stores, and may reopen them. */
  readonly prepare: () => Promise<void>;
  /** Called once, after the target has been checked and before anything is written. */
  readonly begin: () => Promise<void>;
  /**
   * Called when a phase begins, with a function that returns the number of items scanned so far.
   */
  readonly onStep: (step: 'copy' | 'follow' | 'compare', count: () => number) => void;
}

/**
 * Migrates the maps, and returns the result of comparing each one.
 *
 * @throws {MoveRejectedError} If the target has items that the migration did not write.
 * @throws {ProgressFileError} If the progress cannot be saved.
 * @throws {RingletError} If a store fails.
 */
export async function moveMaps(options: MapsMoveOptions): Promise<MapResult[]> {
  using mover = new MapsMover(options);
  // Without `await`, `using` would close the watches before the migration has run.
  return await mover.run();
}

class MapsMover implements Disposable {
  private readonly options: MapsMoveOptions;
  private readonly moves = new Map<string, MapMove>();
  private listedMs = Number.NEGATIVE_INFINITY;

  constructor(options: MapsMoveOptions) {
    this.options = options;
  }

  async run(): Promise<MapResult[]> {
    const { isReplacing, begin, onStep } = this.options;
    await this.withRetries(() => this.findMaps());
    if (!isReplacing) await this.forEachMap((move) => move.checkTarget());
    await begin();
    const count = () => this.sum(({ itemCount }) => itemCount);
    onStep('copy', count);
    await this.catchUp();
    for (;;) {
      onStep('follow', count);
      await this.untilQuiet();
      for (const move of this.moves.values()) move.itemCount = 0;
      onStep('compare', count);
      const results = await this.forEachMap((move) => move.compare());
      this.listedMs = Number.NEGATIVE_INFINITY;
      const isWritten = await this.catchUp();
      if (isWritten || results.length < this.moves.size) continue;
      return results.sort((one, other) => (one.map < other.map ? -1 : 1));
    }
  }

  private async findMaps(): Promise<void> {
    const { from, to } = this.options.stores();
    // The target's maps are listed too. A map disappears from the source when its last item is
    // deleted, and that deletion must still reach the target.
    const names = this.options.names ?? (await Promise.all([mapsToCopy(from), to.maps()])).flat();
    for (const name of names) {
      if (!this.moves.has(name)) this.moves.set(name, new MapMove(name, this.options));
    }
    this.listedMs = performance.now();
  }

  /** Copies the pending changes of all maps, and returns true if there were any. */
  private async catchUp(): Promise<boolean> {
    const workCount = () => this.sum((move) => move.changeCount + move.missCount);
    const before = workCount();
    if (performance.now() >= this.listedMs + LIST_MS) await this.withRetries(() => this.findMaps());
    await this.forEachMap((move) => move.catchUp());
    return workCount() > before;
  }

  private async untilQuiet(): Promise<void> {
    const { quietMs, signal } = this.options;
    for (let lastMs = performance.now(); performance.now() - lastMs < quietMs; ) {
      await setTimeout(Math.min(quietMs, POLL_MS_MAX), undefined, { signal });
      if (await this.catchUp()) lastMs = performance.now();
    }
  }

  /**
   * Runs `work` for each map in turn. After a transient failure, it resumes with the map that
   * failed.
   */
  private async forEachMap<Result>(work: (move: MapMove) => Promise<Result>): Promise<Result[]> {
    const moves = [...this.moves.values()];
    const results: Result[] = [];
    await this.withRetries(async () => {
      for (const move of moves.slice(results.length)) results.push(await work(move));
    });
    return results;
  }

  /**
   * Runs `work`, and retries it after transient errors such as an application restart or a server
   * outage. The count of consecutive failures restarts if an attempt has written or deleted any
   * item in the target.
   */
  private async withRetries(work: () => Promise<void>): Promise<void> {
    const { prepare, remark, signal } = this.options;
    for (let failureCount = 0; ; ) {
      const before = this.changeCount;
      try {
        signal.throwIfAborted();
        await prepare();
        return await work();
      } catch (error) {
        failureCount = this.changeCount > before ? 1 : failureCount + 1;
        if (!isTransient(error) || failureCount === FAILURE_COUNT_MAX) throw error;
        if (failureCount === 1) remark(`Retrying after an error: ${problemOf(error)}`);
      }
      await setTimeout(RETRY_DELAY_MS, undefined, { signal });
    }
  }

  private get changeCount(): number {
    return this.sum(({ changeCount }) => changeCount);
  }

  private sum(countOf: (move: MapMove) => number): number {
    return [...this.moves.values()].reduce((sum, move) => sum + countOf(move), 0);
  }

  [Symbol.dispose](): void {
    for (const move of this.moves.values()) move.close();
  }
}
