/**
 * Measures how long a node keeps requests waiting for its disk or its rejoin check, and reports that
 * delay to the clients and peers that use the node (see `peer-table.ts`).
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
/** The duration of a finished fsync is forgotten after this long without another one. */
const MEMORY_MS = 5000;
/** The time elapsed since this timestamp is below every limit. */
const NOT_SET = Number.POSITIVE_INFINITY;

interface ReportingNode {
  readonly self: ActorAddress;
  readonly store: Pick<PartitionStore, 'commitNumber' | 'durableNumber'>;
  readonly isWaiting: boolean;
  readonly outboxTargets: readonly ActorAddress[];
}

interface Router {
  route(source: ActorAddress, target: ActorAddress, message: Message): void;
}

export class DelayReporter {
  private readonly node: ReportingNode;
  /** The commit whose fsync is being timed, or 0 if there is none. */
  private timedCommit = 0;
  private fsyncSinceMs = NOT_SET;
  /**
   * The age of that fsync at the last turn that found it unfinished. Time in which the thread was
   * too busy to notice its end therefore does not count.
   */
  private pendingMs = 0;
  /** The duration of the slowest recent fsync, which each later fsync halves. */
  private recentMs = 0;
  private recentUntilMs = 0;
  private waitingSinceMs = NOT_SET;
  /** The delay in the last report, or 0 while the node is healthy. */
  private reportedMs = 0;
  private repeatMs = 0;
  /** The requesters that know of the delay, and must also learn of the recovery. */
  private readonly recipients = new Set<ActorAddress>();

  constructor(node: ReportingNode) {
    this.node = node;
  }

  /** Times the fsync of the store's last commit, unless an earlier one is still unfinished. */
  onFsyncRequested(): void {
    this.endFsync();
    if (this.timedCommit === 0) this.timedCommit = this.node.store.commitNumber;
  }

  private endFsync(): void {
    if (this.timedCommit === 0 || this.node.store.durableNumber < this.timedCommit) return;
    this.recentMs = Math.max(this.pendingMs, Math.floor(this.recentMs / 2));
    this.timedCommit = 0;
    this.fsyncSinceMs = NOT_SET;
    this.pendingMs = 0;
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
    this.endFsync();
    if (nowMs >= this.recentUntilMs) this.recentMs = 0;
    if (this.timedCommit !== 0) {
      this.fsyncSinceMs = Math.min(this.fsyncSinceMs, nowMs);
      this.pendingMs = nowMs - this.fsyncSinceMs;
      this.recentUntilMs = nowMs + MEMORY_MS;
    }
    this.waitingSinceMs = this.node.isWaiting ? Math.min(this.waitingSinceMs, nowMs) : NOT_SET;
    const delayMs = Math.max(this.pendingMs, this.recentMs, nowMs - this.waitingSinceMs);
    return delayMs < DELAY_MS_MIN ? 0 : Math.floor(delayMs);
  }

  /** Reports the current delay, if any, to a sender that does not know of it yet. */
  onMessage(source: ActorAddress, router: Router): void {
    if (this.reportedMs === 0 || source === this.node.self || this.recipients.has(source)) return;
    this.recipients.add(source);
    router.route(this.node.self, source, nodeDelay({ delayMs: this.reportedMs }));
  }
}
