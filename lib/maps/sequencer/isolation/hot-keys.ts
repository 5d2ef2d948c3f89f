/**
 * Lets transactions take turns at the keys and ranges on which others have recently conflicted. A transaction that is
 * expected to write waits at such a key until the previous one has staged its writes, so its callback runs only once.
 * It queues together with the retries that reserve the same key.
 *
 * Invariant: a turn is advisory, because validation alone makes transactions correct. A wait ends if it would
 * deadlock, if it takes too long, or if the callback that has the turn makes no call for about 30 ms.
 * The same check revokes the reservation of an idle retry, after a longer time that its caller chooses.
 */
import { Alarm } from '../../../core/base/alarm.ts';
import type { KeyQueue } from '../../../core/base/key-queue.ts';
import { type Steps, wait } from '../../../core/base/steps.ts';
import type { StepTiming } from '../../../core/base/time.ts';

/** A key stays hot for this long after a conflict, or after a transaction has had to wait for it. */
const HOT_MS = 5000;
const KEY_COUNT_MAX = 4096;
const CHECK_MS = 10;
const IDLE_CHECK_COUNT_MAX = 3;

/** One attempt of a transaction. */
export class Contender {
  /** The names of the locks that it holds. */
  readonly turns: string[] = [];
  wait: Wait | null = null;
  /** The remaining time for which it may wait. */
  patienceMs = 0;
  /** The number of its calls that are running, and of the checks since its last call. */
  callCount = 0;
  idleCount = 0;
  /** It loses its turns or its reservation after this many such checks. */
  idleCountMax: number = IDLE_CHECK_COUNT_MAX;
}

interface Wait {
  readonly name: string;
  readonly endMs: number;
  /** The reads that continue after the wait. They learn whether their transaction may go on. */
  readonly reads: ((mayContinue: boolean) => void)[];
}

export class HotKeys {
  private readonly time: StepTiming;
  private readonly queue: KeyQueue;
  private readonly untilMs = new Map<string, number>();
  /** The transactions that have a turn or a reservation, by the name of its lock. */
  private readonly holders = new Map<string, Contender>();
  private readonly waiting = new Set<Contender>();
  /** The running holders, with the functions that revoke their locks. */
  private readonly revocable = new Map<Contender, () => void>();
  private readonly alarm: Alarm;

  constructor(time: StepTiming, queue: KeyQueue) {
    this.time = time;
    this.queue = queue;
    this.alarm = new Alarm(time, () => this.check());
  }

  get isEmpty(): boolean {
    return this.untilMs.size === 0;
  }

  heat(name: string): void {
    if (this.untilMs.size >= KEY_COUNT_MAX) this.untilMs.clear();
    this.untilMs.set(name, this.time.nowMs + HOT_MS);
  }

  isHot(name: string): boolean {
    const untilMs = this.untilMs.get(name);
    return untilMs !== undefined && (untilMs > this.time.nowMs || !this.untilMs.delete(name));
  }

  /** True if another transaction has, or waits for, one of the turns that a transaction has had. */
  isFollowed(contender: Contender, turns: readonly string[]): boolean {
    if (contender.turns.length === 0) return turns.some((name) => this.holders.has(name));
    for (const other of this.waiting) if (turns.includes(other.wait!.name)) return true;
    return false;
  }

  /** Records that a retry has been granted, or has given up, the locks of its reservation. */
  setReserved(names: readonly string[], contender: Contender, isHeld: boolean): void {
    for (const name of names) {
      if (isHeld) this.holders.set(name, contender);
      else if (this.holders.get(name) === contender) this.holders.delete(name);
    }
  }

  /** Calls `revoke` if a holder makes no call for some time, unless {@link release} is called first. */
  revokeIfIdle(contender: Contender, idleMsMax: number, revoke: () => void): void {
    contender.idleCount = 0;
    contender.idleCountMax = idleMsMax / CHECK_MS;
    this.revocable.set(contender, revoke);
    this.alarm.set(this.time.nowMs + CHECK_MS);
  }

  /** Waits for a turn. Returns false if the transaction should instead run again with a reservation. */
  *take(name: string, contender: Contender): Steps<boolean> {
    const { time, queue } = this;
    while (contender.wait !== null)
      if (!(yield* wait<boolean>((onDone) => contender.wait!.reads.push(onDone)))) return false;
    if (contender.patienceMs <= 0 || this.holders.get(name) === contender) return true;
    if (queue.tryAcquire([name])) return this.grant(name, contender);
    // A transaction that already has a turn goes first, so it can wait only for a holder.
    const skipsQueue = contender.turns.length > 0;
    if (skipsQueue && this.mayDeadlock(name, contender)) return false;
    const own: Wait = { name, endMs: time.nowMs + contender.patienceMs, reads: [] };
    contender.wait = own;
    this.heat(name);
    this.waiting.add(contender);
    this.alarm.set(time.nowMs + CHECK_MS);
    const begin = () =>
      contender.wait === own
        ? this.endWait(contender, this.grant(name, contender))
        : queue.release([name]);
    queue.acquire([name], { operation: 'transaction', skipsQueue }, begin, () => {});
    return yield* wait<boolean>((onDone) => own.reads.push(onDone));
  }

  /** Ends the turns and the wait of a transaction, which takes no further ones. */
  release(contender: Contender): void {
    contender.patienceMs = 0;
    this.revocable.delete(contender);
    const turns = contender.turns.splice(0);
    for (const name of turns) this.holders.delete(name);
    if (contender.wait !== null) this.endWait(contender, false);
    if (turns.length > 0) this.queue.release(turns);
  }

  private grant(name: string, contender: Contender): true {
    this.holders.set(name, contender);
    contender.turns.push(name);
    this.revokeIfIdle(contender, IDLE_CHECK_COUNT_MAX * CHECK_MS, () => this.release(contender));
    return true;
  }

  /** A lock without a holder belongs to a retry that still waits for its other locks. */
  private mayDeadlock(name: string, contender: Contender): boolean {
    const holder = this.holders.get(name);
    if (holder === undefined || holder === contender) return true;
    return holder.wait !== null && this.mayDeadlock(holder.wait.name, contender);
  }

  private endWait(contender: Contender, mayContinue: boolean): void {
    const { endMs, reads } = contender.wait!;
    contender.wait = null;
    contender.patienceMs = Math.min(contender.patienceMs, endMs - this.time.nowMs);
    this.waiting.delete(contender);
    for (const resume of reads) resume(mayContinue);
  }

  private check(): void {
    const { nowMs } = this.time;
    const waits = Array.from(this.waiting, (contender) => ({
      contender,
      wait: contender.wait!,
      holder: this.holders.get(contender.wait!.name),
    }));
    for (const holder of new Set([...this.revocable.keys(), ...waits.map((one) => one.holder)]))
      if (holder?.callCount === 0) holder.idleCount++;
    for (const { contender, wait, holder } of waits) {
      if (contender.wait !== wait) continue;
      if (nowMs >= wait.endMs) this.endWait(contender, false);
      else if (holder !== undefined && holder.idleCount >= IDLE_CHECK_COUNT_MAX) {
        // The others may be just as slow, so only the next one takes a turn, and the rest read without one.
        if (holder.turns.length > 0) this.release(holder);
        if (contender.wait === wait) this.endWait(contender, true);
      }
    }
    // Retries and plain writes may also be waiting, although they are not listed here.
    for (const [holder, revoke] of this.revocable)
      if (holder.idleCount >= holder.idleCountMax) revoke();
    if (this.waiting.size + this.revocable.size > 0) this.alarm.set(nowMs + CHECK_MS);
  }
}
