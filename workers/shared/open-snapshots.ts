/**
 * The snapshots that a client process has open on its host, including those of transactions and long listings.
 * They end with that host, so a planned failover lets the short ones finish first.
 *
 * Invariant: while the client waits for them, it opens no further snapshot on that host. A snapshot that is delayed
 * for that reason also delays the later writes, which it must not see.
 */
import type { RequestSettings } from '../../lib/client/request.ts';
import type {
  Pin,
  Progress,
  SnapshotRequest,
} from '../../lib/maps/contract/store/isolation-access.ts';
import { hostTime } from '../system/host-time.ts';
import type { Call } from '../transport/item-calls.ts';

/** A failover waits until a snapshot has reached this age. The requests of other processes wait too. */
const SHORT_MS = 500;
const POLL_MS = 2;
/** The calls whose order the sequencer keeps. */
const ORDERED_METHODS: ReadonlySet<string> = new Set([
  'set',
  'setMany',
  'change',
  'readInOrder',
  'callService',
]);

export class OpenSnapshots {
  /** The start time of each snapshot, by its session or, until that is known, by its call. */
  private readonly beganMs = new Map<unknown, number>();
  private finishing: Promise<void> | null = null;
  /** True while a snapshot that belongs to no transaction waits for {@link finishing}. */
  private isDelayed = false;

  /** Returns a promise if a call must wait for such a snapshot. */
  delayOf({ method, settingsAt }: Call, given: readonly unknown[]): Promise<void> | null {
    if (!this.isDelayed) return null;
    const { origin, followsWrites } = given[settingsAt] as RequestSettings;
    const isOrdered = ORDERED_METHODS.has(method) || followsWrites === true;
    return isOrdered && origin !== undefined ? this.finishing : null;
  }

  /** Sends a call of the group `isolation`, and records the snapshot that it opens or ends. */
  async track(
    { method }: Call,
    given: readonly unknown[],
    send: () => Promise<unknown>,
  ): Promise<unknown> {
    const { beganMs } = this;
    if (method === 'close' || method === 'takeConflicts') beganMs.delete(given[0]);
    if (method === 'commit') return send().finally(() => beganMs.delete(given[0]));
    if (method !== 'pin' && (method !== 'openSnapshot' || given[1] !== 0)) return send();
    if (this.finishing !== null) {
      this.isDelayed ||= method !== 'pin' && (given[0] as SnapshotRequest).reserved === null;
      await this.finishing;
    }
    const { nowMs } = hostTime;
    // The entries are in the order of their age, apart from the duration of a call.
    for (const [session, sinceMs] of beganMs) {
      if (sinceMs > nowMs - SHORT_MS) break;
      beganMs.delete(session);
    }
    beganMs.set(given, nowMs);
    try {
      const opened = await send();
      beganMs.set((opened as Pin | Progress<number>).session, nowMs);
      return opened;
    } finally {
      beganMs.delete(given);
    }
  }

  /** Waits for the short snapshots, and then calls `leave` before any new snapshot continues. */
  finish(isConnected: () => boolean, leave: () => void): Promise<void> {
    const isShort = (sinceMs: number) => sinceMs > hostTime.nowMs - SHORT_MS;
    const wait = async () => {
      while (isConnected() && [...this.beganMs.values()].some(isShort))
        await hostTime.sleep(POLL_MS);
      if (isConnected()) leave();
    };
    this.finishing = wait().finally(() => {
      this.finishing = null;
      this.isDelayed = false;
    });
    return this.finishing;
  }
}
