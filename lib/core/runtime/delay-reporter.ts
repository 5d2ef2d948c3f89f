/**
 * Reports how long a node keeps requests waiting for its disk (`fsync-timer.ts`) or its rejoin check
 * to the clients and peers that use the node (see `peer-table.ts`).
 *
 * Requesters cannot measure the delay themselves, because a slow node still answers most reads at
 * once, and a healthy node defers some acknowledgments. A slow node keeps receiving the writes that no
 * quorum waits for. Their fsyncs reveal its recovery, so no request has to serve as a probe.
 *
 * Invariants:
 * 1. A healthy node sends no reports.
 * 2. Reports bypass the node's mailbox and outbox, so they continue while its disk hangs.
 */
import type { ActorAddress } from '../base/address.ts';
import { type Message, nodeDelay } from '../protocol/messages.ts';
import type { PartitionStore } from '../store/partition-store.ts';
import { DELAY_MS_MIN } from './peer-table.ts';

/** A report is repeated at this interval, or sooner if the delay has doubled. */
const REPEAT_MS = 500;
/** The time elapsed since this timestamp is below every limit. */
const NOT_SET = Number.POSITIVE_INFINITY;

interface ReportingNode {
  readonly self: ActorAddress;
  readonly store: Pick<PartitionStore, 'fsyncTimer' | 'waitsForSyncs'>;
  readonly isWaiting: boolean;
  readonly outboxTargets: readonly ActorAddress[];
}

interface Router {
  route(source: ActorAddress, target: ActorAddress, message: Message): void;
}

export class DelayReporter {
  private readonly node: ReportingNode;
  private waitingSinceMs = NOT_SET;
  /** The delay in the last report, or 0 while the node is healthy. */
  private reportedMs = 0;
  private repeatMs = 0;
  /** The requesters that know of the delay, and must also learn of the recovery. */
  private readonly recipients = new Set<ActorAddress>();

  constructor(node: ReportingNode) {
    this.node = node;
  }

  /** True from the start of a delay until its end has been reported. */
  get isReporting(): boolean {
    return this.reportedMs > 0 || this.waitingSinceMs !== NOT_SET;
  }

  /** Updates the delay at the start of a turn, and sends the reports that are due. */
  update(nowMs: number, router: Router): void {
    const delayMs = this.measure(nowMs);
    const isUnchanged =
      delayMs === 0
        ? this.reportedMs === 0
        : delayMs < 2 * this.reportedMs && nowMs < this.repeatMs;
    if (isUnchanged) return;
    const { node, recipients } = this;
    this.reportedMs = delayMs;
    this.repeatMs = nowMs + REPEAT_MS;
    if (delayMs > 0) for (const target of node.outboxTargets) recipients.add(target);
    for (const target of recipients) router.route(node.self, target, nodeDelay({ delayMs }));
    if (delayMs === 0) recipients.clear();
  }

  /** Returns the current delay in whole milliseconds, or 0 if it is too short to report. */
  private measure(nowMs: number): number {
    const { fsyncTimer, waitsForSyncs = true } = this.node.store;
    const diskMs = waitsForSyncs ? (fsyncTimer?.delayMs ?? 0) : 0;
    this.waitingSinceMs = this.node.isWaiting ? Math.min(this.waitingSinceMs, nowMs) : NOT_SET;
    const delayMs = Math.max(diskMs, nowMs - this.waitingSinceMs);
    return delayMs < DELAY_MS_MIN ? 0 : Math.floor(delayMs);
  }

  /** Reports the current delay, if any, to a sender that does not know of it yet. */
  onMessage(source: ActorAddress, router: Router): void {
    if (this.reportedMs === 0 || source === this.node.self || this.recipients.has(source)) return;
    this.recipients.add(source);
    router.route(this.node.self, source, nodeDelay({ delayMs: this.reportedMs }));
  }
}
