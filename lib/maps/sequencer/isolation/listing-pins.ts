/**
 * The snapshots of listings and exports, which are called *pins*. A pin has no deadline. Instead, each step of its listing
 * narrows it to the remaining keys, and it ends if the writes to those exceed the memory of the history.
 *
 * Invariant: no value behind a cursor is retained for its listing, so a loop can rewrite a map of any size.
 */
import { MAP_START, type RecordKey } from '../../../core/base/address.ts';
import { InFlightMap } from '../../../core/base/in-flight-map.ts';
import { type ItemState, writeAsItem } from '../../contract/format/item.ts';
import type {
  PinChanges,
  PinLoss,
  PinRequest,
  PinStep,
} from '../../contract/store/isolation-access.ts';
import { ListedRanges } from '../tracking/listed-ranges.ts';
import { type HistoryReader, isEffective, PENDING, stateAt } from '../tracking/write-history.ts';
import { mayBeCollected, type SessionContext } from './snapshot-session.ts';

interface OpenPin {
  readonly request: PinRequest;
  readonly reader: HistoryReader;
  /** The Unix time of the snapshot. */
  wallMs: number;
  hasLostHistory: boolean;
  /** The position of the snapshot in the history. */
  startedAt: number;
  /** The keys whose writes a full disk has kept pending since before the snapshot, with unknown old values. */
  readonly stalled: Set<RecordKey>;
}

export class ListingPins {
  private readonly context: SessionContext;
  private readonly open = new InFlightMap<number, OpenPin>();

  constructor(context: SessionContext) {
    this.context = context;
  }

  /** Makes writes read the values that they replace, without taking the snapshot yet. */
  prepare(id: number, request: PinRequest): void {
    const { history } = this.context;
    const { ranges, isDrained } = request;
    const isOneMap = ranges.length === 1 && ranges[0]!.from !== MAP_START;
    const reader = history.open(isOneMap ? ranges[0]! : null, isDrained ? 'both' : 'before');
    const pin = {
      request,
      reader,
      wallMs: 0,
      hasLostHistory: false,
      startedAt: 0,
      stalled: new Set<RecordKey>(),
    };
    reader.listed = new ListedRanges(ranges);
    reader.onLosing = () => {
      pin.hasLostHistory = true;
      history.close(reader);
    };
    this.open.set(id, pin);
  }

  begin(id: number, wallMs: number): void {
    const { history } = this.context;
    const pin = this.open.get(id)!;
    pin.reader.position = history.position;
    pin.startedAt = history.position;
    pin.wallMs = wallMs;
    for (const range of history.blindCount === 0 ? [] : pin.request.ranges) {
      for (const { items } of history.blindCommitsIn(range))
        for (const { location } of items) pin.stalled.add(location.recordKey);
    }
  }

  skipsExpired(id: number): boolean {
    return this.open.get(id)?.request.needsExpired === false;
  }

  /** See `IsolationAccess.advance`. */
  advance(id: number, { scanned, passed, isWatched }: PinStep): PinChanges | PinLoss {
    const { history } = this.context;
    const pin = this.open.get(id);
    if (pin === undefined) return 'failover';
    if (pin.hasLostHistory) return 'memory';
    const { reader, request } = pin;
    const { needsExpired, isDrained } = request;
    if (needsExpired && mayBeCollected(this.context, scanned.from, pin.wallMs)) return 'collected';
    const before: ItemState[] = [];
    const committed: ItemState[] = [];
    for (const range of reader.range === null ? history.splitByMap(scanned) : [scanned]) {
      for (const versions of history.changesIn(reader, range)) {
        const { location } = versions[0]!;
        if (!needsExpired && versions.every(({ isExpiry, isVoid }) => isExpiry || isVoid)) continue;
        let state = stateAt(reader.position, versions);
        // A stalled write has no reads and no successors, so the snapshot is consistent both with and without it.
        if (
          state === null &&
          pin.stalled.has(location.recordKey) &&
          versions[0]!.stagedAt <= pin.startedAt
        )
          state = stateAt(reader.position, versions.slice(1));
        if (state === undefined) continue;
        if (!reader.listed!.isAhead(location.recordKey)) before.push({ location, item: null });
        else if (state === null) return 'item';
        else before.push({ location, item: writeAsItem(state) });
        const last = versions.findLast(isEffective)!;
        if (isDrained && last.endedAt !== PENDING)
          committed.push({ location, item: writeAsItem(last.write!) });
      }
    }
    if (isDrained) reader.position = history.position;
    else if (passed !== undefined) reader.listed!.pass(passed, isWatched ? scanned : null);
    return { before, committed };
  }

  close(id: number): void {
    const pin = this.open.get(id);
    if (pin === undefined) return;
    this.open.delete(id);
    this.context.history.close(pin.reader);
  }
}
