/**
 * The health record that a client or a node keeps for each node that it sends requests to. The record
 * holds three signals:
 *
 * - **Silence** is the time for which a request has been outstanding without any message from the
 *   peer. It reveals a peer that is frozen or unreachable.
 * - **Lag** is the response time of a peer whose replies are consistently late. It reveals a slow
 *   link or a busy thread.
 * - **Delay** is the wait for its disk or its rejoin check that the peer itself reports. Response
 *   times do not reveal it, because such a peer still answers most reads at once.
 *
 * A peer is **slow** if its lag or its delay is several times that of an alternative. Requests use
 * it last, but it still receives all writes. A client's `NodeHealth` and a node's `FailureDetector`
 * extend this table, and decide what to do about silence.
 *
 * Invariant: a peer is slow only relative to the alternatives, so the fastest one is never slow.
 */
import type { ActorAddress } from '../base/address.ts';

/** Shorter delays are not reported. */
export const DELAY_MS_MIN = 15;
/** A report expires after this time, in case the report of the recovery is lost. */
const REPORT_LIFETIME_MS = 2000;
/** A peer lags once every reply has taken this long for `LATE_ROUND_COUNT` round trips in a row. */
const LATE_MS = 5;
const LATE_ROUND_COUNT = 3;
/** A peer is slow if it takes this many times as long as an alternative. */
const SLOW_FACTOR = 4;

/** The value of a timestamp that is not set. The time elapsed since it is below every limit. */
export const NOT_SET: number = Number.POSITIVE_INFINITY;

/** A moving average and mean deviation of response times, with the weights of TCP (RFC 6298). */
export class ResponseTime {
  isKnown = false;
  meanMs = 0;
  private deviationMs = 0;

  add(sampleMs: number): void {
    if (!this.isKnown) this.meanMs = sampleMs;
    this.isKnown = true;
    const errorMs = sampleMs - this.meanMs;
    this.meanMs += errorMs / 8;
    this.deviationMs += (Math.abs(errorMs) - this.deviationMs) / 4;
  }

  /** The time that few responses exceed. */
  get boundMs(): number {
    return this.meanMs + 4 * this.deviationMs;
  }
}

export class PeerRecord {
  /** The send time of the first request since the peer's last message. */
  silentSinceMs: number = NOT_SET;
  readonly replies: ResponseTime = new ResponseTime();
  latestReplyMs = 0;
  /** The peer's response time if it lags, and otherwise 0. One timely reply ends the lag. */
  lagMs = 0;
  private lateRoundCount = 0;
  private lateRoundEndMs = 0;
  /** The delay in the peer's last report, which is valid until `delayUntilMs`. */
  delayMs = 0;
  delayUntilMs = 0;

  onLatency(latencyMs: number, nowMs: number): void {
    this.replies.add(latencyMs);
    this.latestReplyMs = latencyMs;
    if (latencyMs < LATE_MS) {
      this.lateRoundCount = 0;
    } else if (nowMs - latencyMs >= this.lateRoundEndMs) {
      // One stall makes all requests in flight late, so they count as a single round trip.
      this.lateRoundCount++;
      this.lateRoundEndMs = nowMs;
    }
    const isLagging = this.lateRoundCount >= LATE_ROUND_COUNT;
    this.lagMs = isLagging ? Math.min(latencyMs, this.replies.meanMs) : 0;
  }
}

export abstract class PeerTable<Peer extends PeerRecord> {
  private readonly records: (Peer | undefined)[] = [];
  private blank: Peer | null = null;

  protected abstract createRecord(): Peer;

  of(node: ActorAddress): Peer {
    return this.records[node] ?? this.reset(node);
  }

  /** The nodes that have a record. */
  protected get known(): ActorAddress[] {
    return this.records.flatMap((record, node) => (record ? [node as ActorAddress] : []));
  }

  protected find(node: ActorAddress): Peer | undefined {
    return this.records[node];
  }

  /** Returns a node's record for reading. All nodes that have none share a blank one. */
  protected peek(node: ActorAddress): Readonly<Peer> {
    this.blank ??= this.createRecord();
    return this.records[node] ?? this.blank;
  }

  /** Starts a new record for a node that has stopped or started. */
  protected reset(node: ActorAddress): Peer {
    this.records[node] = this.createRecord();
    return this.records[node];
  }

  onDelayReport(node: ActorAddress, delayMs: number, nowMs: number): void {
    const record = this.of(node);
    record.delayMs = delayMs;
    record.delayUntilMs = nowMs + REPORT_LIFETIME_MS;
  }

  /** Returns a node's current delay, or 0 if it has reported none. */
  delayOf(node: ActorAddress, nowMs: number): number {
    const record = this.peek(node);
    return nowMs < record.delayUntilMs ? record.delayMs : 0;
  }

  /** Returns how much longer than a healthy node this node is expected to take. */
  penaltyMs(node: ActorAddress, nowMs: number): number {
    return this.peek(node).lagMs + this.delayOf(node, nowMs);
  }

  /** Returns true if a node's delay is much longer than that of one of `others`. Lag is ignored. */
  isDelayed(node: ActorAddress, others: readonly ActorAddress[], nowMs: number): boolean {
    const delayMs = this.delayOf(node, nowMs);
    if (delayMs === 0) return false;
    for (const other of others) if (isMuchLonger(delayMs, this.delayOf(other, nowMs))) return true;
    return false;
  }

  withoutDelayed(nodes: readonly ActorAddress[], nowMs: number): ActorAddress[] {
    return nodes.filter((node) => !this.isDelayed(node, nodes, nowMs));
  }

  isSlowerThan(node: ActorAddress, other: ActorAddress, nowMs: number): boolean {
    if (this.penaltyMs(node, nowMs) <= this.penaltyMs(other, nowMs)) return false;
    const { replies } = this.peek(other);
    return (
      (replies.isKnown && isMuchLonger(this.peek(node).lagMs, replies.meanMs)) ||
      isMuchLonger(this.delayOf(node, nowMs), this.delayOf(other, nowMs))
    );
  }

  /** Returns the nodes that are not slow. It allocates nothing while all of them are healthy. */
  withoutSlow(nodes: readonly ActorAddress[], nowMs: number): readonly ActorAddress[] {
    for (let index = 0; index < nodes.length; index++) {
      if (this.penaltyMs(nodes[index]!, nowMs) > 0) return this.fastestOf(nodes, nowMs);
    }
    return nodes;
  }

  private fastestOf(nodes: readonly ActorAddress[], nowMs: number): ActorAddress[] {
    return nodes.filter((node) => !nodes.some((other) => this.isSlowerThan(node, other, nowMs)));
  }
}

function isMuchLonger(ms: number, otherMs: number): boolean {
  return ms >= Math.max(LATE_MS, SLOW_FACTOR * otherMs);
}
