/**
 * Compares ranges with one other owner, from the side that asks (Dynamo §4.7). The other side keeps
 * no state, so each question can be repeated. One question is under way at a time.
 *
 * 1. The roots of all ranges are compared at once.
 * 2. For a range whose roots differ, the leaves are compared: again and again, as long as that clears some of
 *    them. Writes that are under way between the owners make leaves differ for a moment, and to read the keys
 *    of each such range would take more time than all requests.
 * 3. For leaves that differ, the keys are compared, interval by interval, and records are sent.
 * 4. A range in which something was sent is compared again, because what was sent may be lost or
 *    refused. This ends when the range is in sync, or is no better than the time before.
 *
 * A thorough comparison does not trust the trees, because they do not know of damage that was not
 * read yet. It compares all keys of each range in which one side has something, even if only
 * something damaged.
 *
 * Invariants:
 * 1. A range is in sync if the roots were equal, or each leaf was equal at some time, or no key of the other
 *    leaves differed.
 * 2. No key of an equal range is read, unless the comparison is thorough.
 */
import type { ActorAddress, RecordKey, RequestId } from '../../lib/core/base/address.ts';
import { assert, unreachable } from '../../lib/core/base/assert.ts';
import { equalBytes } from '../../lib/core/base/bytes.ts';
import type { KeyInterval } from '../../lib/core/base/key-interval.ts';
import type { Limits } from '../../lib/core/config/limits.ts';
import {
  type Message,
  MessageKind,
  type RangeName,
  type RangeRoot,
  type RangeState,
  type SyncKeysReply,
  type SyncLeavesReply,
  type SyncRootsReply,
  syncKeys,
  syncLeaves,
  syncRoots,
} from '../../lib/core/protocol/messages.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { allLeaves } from '../../lib/core/store/hash-tree.ts';
import type { Admission } from '../replica/admission.ts';
import type { RangeTrees } from '../replica/range-trees.ts';
import type { Replica } from '../replica/replica.ts';
import type { RequestIds } from '../replica/request-ids.ts';
import type { RangeKeys } from './range-keys.ts';

export interface ComparisonParts {
  readonly replica: Pick<Replica, 'epochOf' | 'observeEpoch'>;
  readonly trees: RangeTrees;
  readonly keys: RangeKeys;
  readonly admission: Pick<Admission, 'admit'>;
  readonly ids: RequestIds;
  readonly limits: Pick<Limits, 'syncCountMax'>;
}

interface ComparisonPlan {
  readonly peer: ActorAddress;
  /** Both nodes own these ranges. There are at most {@link RANGE_COUNT_MAX}. */
  readonly ranges: readonly RangeName[];
  readonly isThorough: boolean;
  /** Only keys in this interval are compared. */
  readonly interval: KeyInterval;
}

interface LeavesStep {
  readonly type: 'leaves';
  readonly range: RangeName;
  /** Leaves that differed each time until now; `null` before the first time. */
  readonly suspects: Uint8Array | null;
  /** When to ask; 0: at once. */
  readonly dueMs: number;
}

/** The next question of a comparison: about hash-tree roots first, then leaves, then keys. */
type Step =
  | { readonly type: 'roots'; readonly ranges: readonly RangeName[] }
  | LeavesStep
  | {
      readonly type: 'keys';
      readonly range: RangeName;
      readonly leaves: Uint8Array;
      readonly after: RecordKey | null;
      /** Keys of the range that differed until now. */
      readonly foundCount: number;
      /** Keys of the range that one side has damaged and the other lacks. */
      readonly lostCount: number;
    };

interface PendingRequest {
  readonly message: Message & { readonly requestId: RequestId };
  readonly step: Step;
  /** The last key of the list that was sent; `null` if the question was not about keys. */
  readonly through: RecordKey | null;
  readonly firstSentMs: number;
  sentMs: number;
}

/** Stands for a range that the answer leaves out. */
const UNKNOWN: RangeState = Object.freeze({ state: 'building', epoch: 0 });
/** Ranges that one message names at most. */
export const RANGE_COUNT_MAX = 64;
/** Rounds after which ranges that still differ are given up. */
const ROUND_COUNT_MAX = 8;
/** Nearly all writes that are under way between two owners arrive within this time. */
const ARRIVAL_MS = 100;
/** An unanswered question is sent again after this time. */
const RESEND_MS = 500;
/** The peer is given up if a question has no answer after this time. */
const TIMEOUT_MS = 2000;

export class RangeComparison {
  readonly plan: ComparisonPlan;
  private readonly parts: ComparisonParts;
  /** `null` while a question is under way, and at the end. */
  private step: Step | null;
  private request: PendingRequest | null = null;
  /** Ranges that differ and whose keys are still to be compared. */
  private different: RangeName[] = [];
  /** Ranges whose leaves are to be compared again, the first due one first. */
  private readonly suspected: LeavesStep[] = [];
  /** Ranges to be compared again in the next round. */
  private repeated: RangeName[] = [];
  /** The ranges among {@link repeated} in which nothing differed but lost records. */
  private readonly lossy = new Set<RangeName>();
  private roundCount = 1;
  /** Keys that differed in this round and in the one before. */
  private foundCount = 0;
  private earlierFoundCount = Number.POSITIVE_INFINITY;
  /**
   * Ranges that were not found to be in sync. Complete when the comparison has ended. A thorough one
   * leaves out those that lack only what is damaged: {@link damagedKeys} tells of it.
   */
  readonly unsynced: RangeName[] = [];
  /** Ranges that differed in the first round. */
  differentCount = 0;
  /** Keys that were named to the peer. */
  keyCount = 0;
  /** Records that were sent to the peer, and records that the peer says it sent. */
  sentCount = 0;
  receivedCount = 0;
  /** Keys of which one side has a damaged record. Some may have been repaired since. */
  readonly damagedKeys = new Set<RecordKey>();
  /** This node has read all its records in the interval, whatever their N. */
  hasReadAll = false;
  /** The peer did not answer. */
  hasFailed = false;

  constructor(parts: ComparisonParts, plan: ComparisonPlan) {
    assert(plan.ranges.length <= RANGE_COUNT_MAX, 'ranges of a message');
    this.parts = parts;
    this.plan = plan;
    this.step = { type: 'roots', ranges: plan.ranges };
  }

  get isFinished(): boolean {
    return this.step === null && this.request === null;
  }

  /** Asks the next question, if none is under way and it is admitted. */
  advance(context: Context): void {
    while (this.step !== null) {
      if (this.step.type === 'leaves' && context.nowMs < this.step.dueMs) return;
      const cost = this.step.type === 'keys' ? this.parts.limits.syncCountMax : 1;
      if (!this.parts.admission.admit('anti-entropy', cost, context.nowMs)) {
        context.probe.sometimes('anti-entropy: waits for requests', true);
        return;
      }
      this.sendStep(context, this.step);
    }
  }

  /** Asks a question again that was not answered, or gives the peer up. */
  onTime(context: Context): void {
    const { request } = this;
    if (request === null || context.nowMs - request.sentMs < RESEND_MS) return;
    if (context.nowMs - request.firstSentMs >= TIMEOUT_MS) {
      context.probe.sometimes('anti-entropy: a peer does not answer', true);
      this.fail();
      return;
    }
    request.sentMs = context.nowMs;
    context.send(this.plan.peer, request.message);
  }

  /** The peer cannot be compared now: all ranges that are left are not in sync. */
  fail(): void {
    const asked = this.request?.step ?? this.step;
    if (asked?.type === 'roots') this.unsynced.push(...asked.ranges);
    else if (asked !== null) this.unsynced.push(asked.range);
    const suspected = this.suspected.map(({ range }) => range);
    this.unsynced.push(...this.different, ...suspected, ...this.repeated);
    this.request = null;
    this.step = null;
    this.hasFailed = true;
  }

  // ----------------------------------------------------------------------------------------- questions

  private sendStep(context: Context, step: Step): void {
    switch (step.type) {
      case 'roots':
        return this.sendRoots(context, step);
      case 'leaves':
        return this.sendLeaves(context, step);
      case 'keys':
        return this.sendKeys(context, step);
      default:
        return unreachable(step);
    }
  }

  private send(
    context: Context,
    step: Step,
    message: PendingRequest['message'],
    through: RecordKey | null,
  ) {
    const { nowMs } = context;
    this.request = { message, step, through, firstSentMs: nowMs, sentMs: nowMs };
    this.step = null;
    context.send(this.plan.peer, message);
  }

  private sendRoots(context: Context, step: Step & { type: 'roots' }): void {
    const ranges: RangeName[] = [];
    const roots: RangeRoot[] = [];
    for (const range of step.ranges) {
      const root = this.parts.trees.rootOf(range);
      if (root === null) this.handleMissingTree(range);
      else {
        const { partition, replicationFactor } = range;
        ranges.push(range);
        const epoch = this.parts.replica.epochOf(partition);
        roots.push({ partition, replicationFactor, high: root.high, low: root.low, epoch });
      }
    }
    if (roots.length === 0) this.selectNextStep(context);
    else {
      const message = syncRoots({ requestId: this.parts.ids.take(), ranges: roots });
      this.send(context, { type: 'roots', ranges }, message, null);
    }
  }

  private sendLeaves(context: Context, step: Step & { type: 'leaves' }): void {
    const tree = this.parts.trees.treeOf(step.range);
    if (tree === null) {
      this.handleMissingTree(step.range);
      this.selectNextStep(context);
      return;
    }
    const message = syncLeaves({
      requestId: this.parts.ids.take(),
      ...step.range,
      leaves: tree.leaves(),
    });
    this.send(context, step, message, null);
  }

  private sendKeys(context: Context, step: Step & { type: 'keys' }): void {
    const { range, leaves, after } = step;
    const interval = { after, through: this.plan.interval.through };
    const list = this.parts.keys.list(context, range, leaves, interval);
    const { keys, digests, through, damagedKeys } = list;
    for (const key of damagedKeys) this.damagedKeys.add(key);
    const requestId = this.parts.ids.take();
    const epoch = this.parts.replica.epochOf(range.partition);
    const message = syncKeys({ requestId, ...range, leaves, after, through, keys, digests, epoch });
    this.keyCount += keys.length;
    const foundCount = step.foundCount + damagedKeys.length;
    const lostCount = step.lostCount + damagedKeys.length;
    this.send(context, { ...step, foundCount, lostCount }, message, through);
  }

  /**
   * One side has no complete tree of the range. A thorough comparison compares its keys all the
   * same.
   */
  private handleMissingTree(range: RangeName): void {
    if (this.plan.isThorough) this.different.push(range);
    else this.unsynced.push(range);
  }

  // ------------------------------------------------------------------------------------------- answers

  onRootsReply(context: Context, { requestId, states }: SyncRootsReply): void {
    const request = this.takeRequest(requestId, 'roots');
    if (request === null) return;
    const { replica } = this.parts;
    for (const [index, range] of request.step.ranges.entries()) {
      const { state, epoch } = states[index] ?? UNKNOWN;
      context.probe.sometimes('anti-entropy: a peer has no complete tree', state === 'building');
      const isLater = epoch > replica.epochOf(range.partition);
      const isEpochSaved = replica.observeEpoch(context, range.partition, epoch);
      if (state === 'building' || !isEpochSaved) this.handleMissingTree(range);
      // On hearing of a later epoch this node may have given up the records that were equal.
      else if (state === 'different' || isLater) this.different.push(range);
      else if (this.plan.isThorough && (state === 'damaged' || !this.isEmpty(range)))
        this.different.push(range);
      if (state === 'different' && this.roundCount === 1) this.differentCount++;
    }
    this.selectNextStep(context);
  }

  private isEmpty(range: RangeName): boolean {
    return this.parts.trees.treeOf(range)?.isEmpty ?? false;
  }

  onLeavesReply(context: Context, { requestId, differing }: SyncLeavesReply): void {
    const request = this.takeRequest(requestId, 'leaves');
    if (request === null) return;
    const { range, suspects } = request.step;
    if (differing === null) {
      this.handleMissingTree(range);
      this.selectNextStep(context);
      return;
    }
    const left = differing.map((byte, index) => byte & (suspects?.[index] ?? 0xff));
    if (suspects !== null && equalBytes(left, suspects)) {
      this.step = this.firstKeys(range, left);
      return;
    }
    const isClear = left.every((byte) => byte === 0);
    context.probe.sometimes('anti-entropy: leaves differed for a moment', isClear);
    const dueMs = context.nowMs + ARRIVAL_MS;
    if (!isClear) this.suspected.push({ type: 'leaves', range, suspects: left, dueMs });
    this.selectNextStep(context);
  }

  onKeysReply(context: Context, message: SyncKeysReply): void {
    const request = this.takeRequest(message.requestId, 'keys');
    if (request === null) return;
    const { range } = request.step;
    const { wanted } = message;
    let { lostCount } = request.step;
    if (wanted.length > 0) lostCount += this.addPeerCorruption(wanted, request.message);
    if (this.parts.replica.observeEpoch(context, range.partition, message.epoch)) {
      this.sentCount += this.parts.keys.send(context, this.plan.peer, range.partition, wanted);
    }
    this.receivedCount += message.sentCount;
    const foundCount = request.step.foundCount + wanted.length + message.sentCount;
    if (message.through !== null || request.through !== this.plan.interval.through) {
      const after = message.through ?? request.through;
      this.step = { ...request.step, after, foundCount, lostCount };
      return;
    }
    this.hasReadAll = true;
    const isRepeated = foundCount === 0 && this.roundCount > 1;
    context.probe.sometimes('anti-entropy: a range is in sync when compared again', isRepeated);
    this.foundCount += foundCount;
    if (foundCount > 0) this.repeated.push(range);
    if (foundCount === lostCount) this.lossy.add(range);
    else this.lossy.delete(range);
    this.selectNextStep(context);
  }

  /**
   * If the peer wants a key that was not named to it, its own record of that key is damaged.
   *
   * @returns how many there are
   */
  private addPeerCorruption(wanted: readonly RecordKey[], asked: Message): number {
    const named = new Set(asked.kind === MessageKind.SyncKeys ? asked.keys : []);
    const damaged = wanted.filter((key) => !named.has(key));
    for (const key of damaged) this.damagedKeys.add(key);
    return damaged.length;
  }

  /** `null` for an answer that is repeated, or that comes after its question was given up. */
  private takeRequest<T extends Step['type']>(
    requestId: RequestId,
    type: T,
  ): (PendingRequest & { readonly step: Step & { readonly type: T } }) | null {
    const { request } = this;
    if (request === null || request.message.requestId !== requestId) return null;
    assert(request.step.type === type, 'an answer to the question');
    this.request = null;
    return request as PendingRequest & { readonly step: Step & { readonly type: T } };
  }

  // ---------------------------------------------------------------------------------------- next steps

  private firstKeys(range: RangeName, leaves: Uint8Array): Step {
    const { after } = this.plan.interval;
    return { type: 'keys', range, leaves, after, foundCount: 0, lostCount: 0 };
  }

  /** The next range that differs, or the next round, or the end. */
  private selectNextStep(context: Context): void {
    this.step = this.nextRange() ?? this.nextRound(context);
  }

  private nextRange(): Step | null {
    const range = this.different.shift();
    if (range === undefined) return this.suspected.shift() ?? null;
    return this.plan.isThorough
      ? this.firstKeys(range, allLeaves())
      : { type: 'leaves', range, suspects: null, dueMs: 0 };
  }

  private nextRound(context: Context): Step | null {
    if (this.repeated.length === 0) return null;
    const ranges = this.repeated.splice(0);
    const isBetter = this.foundCount < this.earlierFoundCount;
    context.probe.sometimes('anti-entropy: a comparison gets nowhere', !isBetter);
    if (!isBetter || this.roundCount === ROUND_COUNT_MAX) {
      const { isThorough } = this.plan;
      this.unsynced.push(...ranges.filter((range) => !isThorough || !this.lossy.has(range)));
      return null;
    }
    this.roundCount++;
    this.earlierFoundCount = this.foundCount;
    this.foundCount = 0;
    if (!this.plan.isThorough) return { type: 'roots', ranges };
    this.different = ranges;
    return this.nextRange();
  }
}
