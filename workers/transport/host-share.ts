/**
 * Lets the threads and processes of a cluster share one window of running calls (`call-window.ts`), because they load
 * one host together. A busy client regularly sends a marker, to which the host responds with the number of busy clients.
 * The host also reports slow disks then, because only its own client sends the writes of maps to the nodes.
 */
import type { HostTime } from '../../lib/core/base/time.ts';
import type { SharedHost } from '../../lib/maps/contract/admission/window-size.ts';
import { hostTime, setImmediate } from '../system/host-time.ts';

const INTERVAL_MS = 50;
/** A client counts as busy for this long after a marker. */
const BUSY_MS = 2000;
/** A host that takes this long to respond may be unable to complete a whole window within the default timeout. */
const BACKED_UP_MS = 100;
/**
 * The smallest part of a window is one in this many. A client has it while the host is backed up, and at first, because
 * others may be about to start too. Each prompt response at most doubles the part.
 */
const PART_COUNT_MAX = 8;

/** The client's side. */
export class HostShare implements SharedHost {
  partCount: number = PART_COUNT_MAX;
  lateMs = 0;
  slowDiskMs = 0;
  private readonly time: Pick<HostTime, 'nowMs'>;
  private readonly send: () => Promise<number>;
  private nextMs = 0;

  constructor(time: Pick<HostTime, 'nowMs'>, send: () => Promise<number>) {
    this.time = time;
    this.send = send;
  }

  onBusy(): void {
    const sentMs = this.time.nowMs;
    if (sentMs < this.nextMs) return;
    if (sentMs > this.nextMs + BUSY_MS) this.partCount = PART_COUNT_MAX;
    this.nextMs = Number.POSITIVE_INFINITY;
    const onResponse = (busyCount: number): void => {
      const lateMs = this.time.nowMs - sentMs;
      const count =
        lateMs > BACKED_UP_MS ? PART_COUNT_MAX : Math.max(busyCount, this.partCount / 2);
      this.partCount = Math.min(PART_COUNT_MAX, Math.max(1, count));
      this.lateMs += lateMs;
      this.nextMs = this.time.nowMs + INTERVAL_MS;
    };
    this.send().then(onResponse, () => {});
  }
}

/** The times until which the clients of each sequencer count as busy. */
const busyClients = new WeakMap<object, Map<object, number>>();

/** The host's side. It handles a marker, and returns the number of busy clients. */
export async function countBusyClients(sequencer: object, client: object): Promise<number> {
  const busy = busyClients.get(sequencer) ?? busyClients.set(sequencer, new Map()).get(sequencer)!;
  busy.set(client, Number.POSITIVE_INFINITY);
  // The markers of other clients may be waiting in this iteration of the event loop.
  await new Promise<void>(setImmediate);
  const { nowMs } = hostTime;
  busy.set(client, nowMs + BUSY_MS);
  for (const [other, untilMs] of busy) if (untilMs < nowMs) busy.delete(other);
  return busy.size;
}
