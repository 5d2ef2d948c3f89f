/**
 * Moves maps from any store to any other, while programs go on writing to them.
 *
 * Invariant: the results are of a comparison after which nothing was left to copy. If a program writes meanwhile, the
 * move follows it again.
 */

import { setTimeout } from 'node:timers/promises';
import { isTransient } from '../core/base/transient.ts';
import { problemOf } from '../core/errors.ts';
import { MapMove, type MapMoveContext, type MapResult } from './map-move.ts';

/** The pause between two looks at the changes. */
const LOOK_MS_MAX = 100;
/** The pause between two lists of the maps. In a table each costs some queries for every map. */
const LIST_MS = 5000;
/** A move gives up after so many failures in a row, most of which take the time of a request. */
const FAILURE_COUNT_MAX = 12;
const FAILURE_PAUSE_MS = 250;

export interface MapsMoveOptions extends MapMoveContext {
  /** `null`: all maps of both sides, also those that come later. */
  readonly names: readonly string[] | null;
  /** Writes have ended once nothing has changed for this long. */
  readonly quietMs: number;
  readonly signal: AbortSignal;
  /** Called before each use of the stores. It may open them again. */
  readonly prepare: () => Promise<void>;
  /** Called once, after the target was checked and before anything is written. */
  readonly begin: () => Promise<void>;
  /** Called when a step begins, with a function that counts the items that it has come to. */
  readonly onStep: (step: 'copy' | 'follow' | 'compare', count: () => number) => void;
}

/** @throws {RefusedMoveError} {@link ProgressFileError} {@link RingletError} */
export async function moveMaps(options: MapsMoveOptions): Promise<MapResult[]> {
  using mover = new MapsMover(options);
  // Without `await` the watches would end at once.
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
    await this.insist(() => this.findMaps());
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
    // A map of the target may have lost its last item in the source.
    const names = this.options.names ?? (await Promise.all([from.maps(), to.maps()])).flat();
    for (const name of names) {
      if (!this.moves.has(name)) this.moves.set(name, new MapMove(name, this.options));
    }
    this.listedMs = performance.now();
  }

  /** @returns whether there was anything to copy */
  private async catchUp(): Promise<boolean> {
    const workCount = () => this.sum((move) => move.changeCount + move.missCount);
    const before = workCount();
    if (performance.now() >= this.listedMs + LIST_MS) await this.insist(() => this.findMaps());
    await this.forEachMap((move) => move.catchUp());
    return workCount() > before;
  }

  private async untilQuiet(): Promise<void> {
    const { quietMs, signal } = this.options;
    for (let lastMs = performance.now(); performance.now() - lastMs < quietMs; ) {
      await setTimeout(Math.min(quietMs, LOOK_MS_MAX), undefined, { signal });
      if (await this.catchUp()) lastMs = performance.now();
    }
  }

  /** After a failure it goes on with the map at which it was. */
  private async forEachMap<Result>(work: (move: MapMove) => Promise<Result>): Promise<Result[]> {
    const moves = [...this.moves.values()];
    const results: Result[] = [];
    await this.insist(async () => {
      for (const move of moves.slice(results.length)) results.push(await work(move));
    });
    return results;
  }

  /** Repeats work through restarts of a program and trouble of a server. */
  private async insist(work: () => Promise<void>): Promise<void> {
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
      await setTimeout(FAILURE_PAUSE_MS, undefined, { signal });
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
