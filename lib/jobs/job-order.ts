/**
 * Makes a client's calls on one job take effect in the order of the calls. A call can have several steps, and an
 * addition first waits for its batch, so the order of the underlying map calls is not enough.
 *
 * If a call times out, so do those that have waited for it for half of that time. Each would otherwise need its own timeout.
 */
import { adviceOf, isRingletError, RingletError } from '../core/errors.ts';

/** Returns an object that is the same for the calls that may run together, such as the additions of one batch. */
export type GroupOf = () => object;

/** Consecutive calls on one job that may run together. */
interface Group {
  readonly groupOf: GroupOf | undefined;
  /** The result of `groupOf` when its first call started, or `null` while that waits. */
  identity: object | null;
  /** Resolves when the earlier calls have settled. It is `null` if there were none. */
  readonly gate: Promise<Stall[]> | null;
  settled: Promise<unknown>;
  stall: Stall;
}

/** The error of a call that has got no response, and the latest time at which a call that fails with it was made. */
type Stall = { readonly cause: RingletError; readonly untilMs: number } | null;

/** Reads need not wait for each other. */
export const READS: GroupOf = () => READS;

const bySource = new WeakMap<object, Map<string, Group>>();

export class JobOrder {
  /** The last calls on each job of all the client's queues, until they have settled. */
  private readonly last: Map<string, Group>;
  private readonly prefix: string;
  private readonly nowMs: () => number;

  constructor(source: object, queue: string, nowMs: () => number) {
    this.nowMs = nowMs;
    this.last = bySource.get(source) ?? bySource.set(source, new Map()).get(source)!;
    this.prefix = `${queue.length} ${queue}`;
  }

  /** Returns a promise if there are unsettled calls on a job. It never rejects. */
  earlierOf(id: string): Promise<unknown> | undefined {
    return this.last.get(this.prefix + id)?.settled;
  }

  /**
   * Starts a call after the earlier ones on its jobs, or synchronously if there are none.
   *
   * @param groupOf It is allowed only for a call on one job.
   */
  run<Result>(
    ids: readonly string[],
    start: () => Promise<Result>,
    groupOf?: GroupOf,
  ): Promise<Result> {
    const { last } = this;
    const keys = ids.map((id) => this.prefix + id);
    const open = groupOf && last.get(keys[0]!);
    const mayJoin =
      open !== undefined &&
      open.groupOf === groupOf &&
      (open.identity ?? groupOf!()) === groupOf!();
    const earlier = mayJoin ? [] : keys.flatMap((key) => last.get(key) ?? []);
    const gate =
      earlier.length === 0
        ? null
        : Promise.all(earlier.map((one) => one.settled.then(() => one.stall)));
    const calledMs = this.nowMs();
    const group: Group = mayJoin
      ? open
      : { groupOf, identity: null, gate, settled: Promise.resolve(), stall: null };
    const begin = async (stalls: readonly Stall[] = []): Promise<Result> => {
      group.identity ??= groupOf?.() ?? group;
      const stall = stalls.find((one) => one !== null && calledMs <= one.untilMs);
      if (stall) {
        group.stall = stall;
        throw stalledError(stall.cause);
      }
      const startMs = this.nowMs();
      try {
        return await start();
      } catch (cause) {
        if (
          isRingletError(cause, 'RINGLET_TIMEOUT') ||
          isRingletError(cause, 'RINGLET_UNAVAILABLE')
        )
          group.stall = { cause, untilMs: (startMs + this.nowMs()) / 2 };
        throw cause;
      }
    };
    const result = group.identity === null ? (group.gate?.then(begin) ?? begin()) : begin();
    const settled = Promise.allSettled([group.settled, result]).then(() => {
      if (group.settled !== settled) return;
      for (const key of keys) if (last.get(key) === group) last.delete(key);
    });
    group.settled = settled;
    for (const key of keys) last.set(key, group);
    return result;
  }
}

function stalledError(cause: RingletError): RingletError {
  const problem = 'The call did not start, because an earlier call on the same job got no response';
  return new RingletError(cause.code, problem, { definite: true, cause, advice: adviceOf(cause) });
}
