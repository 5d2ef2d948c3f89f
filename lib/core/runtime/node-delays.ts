/**
 * A requester's view of which nodes are slow, from the delays that they report
 * (`delay-reporter.ts`). Clients and coordinators use such nodes last.
 *
 * Invariant: a node is slow only relative to the alternatives, so a disk that all nodes share makes
 * none of them slow.
 */
import { type ActorAddress, NODE_COUNT_MAX } from '../base/address.ts';

/** Shorter delays are not reported. */
export const DELAY_MS_MIN = 15;
/** A report expires after this time, in case the report of the recovery is lost. */
const REPORT_LIFETIME_MS = 2000;
/** A node is slow if its delay is at least this multiple of an alternative's. */
const SLOW_FACTOR = 4;

export class NodeDelays {
  private readonly delaysMs = new Float64Array(NODE_COUNT_MAX);
  private readonly expiriesMs = new Float64Array(NODE_COUNT_MAX);
  /** The time at which all reports have expired. */
  private lastExpiryMs = 0;

  onReport(node: ActorAddress, delayMs: number, nowMs: number): void {
    this.delaysMs[node] = delayMs;
    this.lastExpiryMs = nowMs + REPORT_LIFETIME_MS;
    this.expiriesMs[node] = this.lastExpiryMs;
  }

  /** Discards the report of a node that has stopped. */
  reset(node: ActorAddress): void {
    this.delaysMs[node] = 0;
  }

  /** Returns a node's current delay, or 0 if it has reported none. */
  of(node: ActorAddress, nowMs: number): number {
    return nowMs < this.expiriesMs[node]! ? this.delaysMs[node]! : 0;
  }

  /** Returns true if a node's delay is at least `minMs`, and one of `others` is much faster. */
  isSlow(
    node: ActorAddress,
    others: readonly ActorAddress[],
    nowMs: number,
    minMs = DELAY_MS_MIN,
  ): boolean {
    const delayMs = this.of(node, nowMs);
    if (delayMs < minMs) return false;
    for (const other of others) if (SLOW_FACTOR * this.of(other, nowMs) <= delayMs) return true;
    return false;
  }

  /** Returns the nodes that are not slow. The fastest node always remains. */
  withoutSlow(
    nodes: readonly ActorAddress[],
    nowMs: number,
    minMs = DELAY_MS_MIN,
  ): readonly ActorAddress[] {
    if (nowMs >= this.lastExpiryMs) return nodes;
    const fast: ActorAddress[] = [];
    for (const node of nodes) if (!this.isSlow(node, nodes, nowMs, minMs)) fast.push(node);
    return fast;
  }
}
