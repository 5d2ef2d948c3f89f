/**
 * Rejects the reads and deletes that contradict the recorded key type of their map, such as `delete('7')` in a map of
 * numbers, which would report that the item does not exist. The store itself checks the writes (`key-type-guard.ts`).
 *
 * The sequencer's thread knows the record. Any other client asks for it, and remembers the answer.
 *
 * Invariants:
 * 1. Only a current record rejects a call.
 * 2. A call whose keys suit the remembered types waits only for the client's first request for that map, and at most for
 *    {@link WAIT_MS_MAX} or a quarter of its timeout. It passes if the record is unavailable.
 */

import type { RequestSettings } from '../../../client/client.ts';
import { showKey } from '../../../client/value-format.ts';
import { show } from '../../../core/base/check.ts';
import { partsOfKey } from '../../../core/base/item-key.ts';
import type { KeyPart, MapKey } from '../../../core/base/key.ts';
import { suspiciousCall } from '../../../core/base/suspicious-call.ts';
import {
  canList,
  type KeySignature,
  keyTypeOfSignature,
  showKeyType,
} from '../../contract/format/key-type.ts';
import type { IndexAccess } from '../../contract/store/index-access.ts';
import { timeoutOf, WAIT_MS_MAX } from '../../contract/store/key-samples.ts';
import type { MapServices } from '../../contract/store/map-environment.ts';
import { type Bounds, RANGE_NAMES } from '../format/key-bounds.ts';
import type { MapFormat } from '../format/map-format.ts';
import type { ReadOptions } from '../options/options.ts';

/** An older answer is refreshed in the background, because another client may have dropped the map. */
const ANSWER_MS = 1000;

/** Bounds the memory of an application that creates a map for each customer. */
const ANSWER_COUNT_MAX = 10_000;

interface Answer {
  /** The type that the map had recorded at the last request. */
  recorded: KeySignature | null;
  /** The last type with which this client has opened the map. */
  expected: KeySignature | null;
  /** The time of the last request, or `null` before the first. */
  askedMs: number | null;
  /** The first request, while it is in flight. */
  first: Promise<KeySignature | null> | null;
}

/** The answers of each store, by map. */
const answers = new WeakMap<IndexAccess, Map<string, Answer>>();

/** Describes the argument of a call that contradicts a type, or returns `undefined` if there is none. */
type FindMismatch = (recorded: KeySignature) => string | undefined;

/** The options of a call that limit its wait for the record. */
export type CallLimits = Pick<ReadOptions, 'copy' | 'timeoutMs'>;

/** A check throws or rejects with RINGLET_SUSPICIOUS_CALL. It returns `null` if it has passed at once. */
export type TypeCheck = Promise<void> | null;

/** Call this when a map is opened. It may record its type at any time, and the client's other objects must notice. */
export function expectKeyType({ items }: MapServices, { name, keys }: MapFormat): void {
  if (keys.signature !== undefined && items.host === null)
    answerOf(items.indexes, name).expected = keys.signature;
}

export class RecordedType {
  private readonly environment: MapServices;
  private readonly format: MapFormat;
  private readonly settings: RequestSettings;

  constructor(environment: MapServices, format: MapFormat, settings: RequestSettings) {
    this.environment = environment;
    this.format = format;
    this.settings = settings;
  }

  checkKeys(keys: readonly MapKey[], call: CallLimits): TypeCheck {
    return this.check(call, (recorded) => {
      const key = keys.find((one) => !canList(recorded, this.format.locate(one).recordKey));
      return key === undefined ? undefined : `the key ${showKey(key)}`;
    });
  }

  /** Numbers and other parts are encoded differently, so a bound of one kind says nothing about keys of the other. */
  checkRange(group: KeyPart | undefined, bounds: Bounds, call: CallLimits): TypeCheck {
    const hasBound = RANGE_NAMES.some((one) => (bounds[one] ?? '') !== '');
    if (group === undefined && !hasBound) return null;
    return this.check(call, (recorded) => {
      const types = recorded.split(',');
      const own = this.format.keys.types ?? ['string', 'string'];
      const differs = (count: number): boolean =>
        own.slice(0, count).some((type, at) => (type === 'number') !== (types[at] === 'number'));
      if (group !== undefined && (types.length === 1 || differs(1)))
        return `the group ${show(group)}`;
      const groupCount = group === undefined ? 0 : 1;
      const wrong = RANGE_NAMES.find((one) => {
        const bound = bounds[one] ?? '';
        return bound !== '' && differs(groupCount + partsOfKey(bound).length);
      });
      return wrong && `\`${wrong}: ${showKey(bounds[wrong]!)}\``;
    });
  }

  private check({ copy, timeoutMs }: CallLimits, findMismatch: FindMismatch): TypeCheck {
    const { environment, format } = this;
    if (format.keys.types === null && !format.keys.arePlain) return null;
    const known = environment.items.knownKeyType?.(format.name);
    if (known !== undefined) {
      this.verify(known, findMismatch);
      return null;
    }
    // A read of one replica must not depend on the sequencer.
    if (copy !== undefined) return null;
    const answer = answerOf(environment.items.indexes, format.name);
    if (answer.askedMs === null)
      answer.first = this.ask(answer).finally(() => (answer.first = null));
    const isSuspect = [answer.recorded, answer.expected].some(
      (type) => this.mismatchOf(type, findMismatch) !== undefined,
    );
    const asking = isSuspect ? this.ask(answer) : answer.first;
    if (asking !== null) {
      const waitMs = Math.min(WAIT_MS_MAX, (timeoutMs ?? this.settings.timeoutMs) / 4);
      const timely = Promise.race([asking, timeoutOf(environment.time, waitMs)]);
      return timely.then((recorded) => this.verify(recorded, findMismatch));
    }
    if (environment.time.nowMs - answer.askedMs! >= ANSWER_MS) void this.ask(answer);
    return null;
  }

  private mismatchOf(type: KeySignature | null, findMismatch: FindMismatch): string | undefined {
    return type === null || type === this.format.keys.signature ? undefined : findMismatch(type);
  }

  private verify(recorded: KeySignature | null, findMismatch: FindMismatch): void {
    const mismatch = this.mismatchOf(recorded, findMismatch);
    if (mismatch === undefined) return;
    const option = `\`${showKeyType(keyTypeOfSignature(recorded!))}\``;
    throw suspiciousCall(
      `The keys of the map ${show(this.format.publicName)} have ${option}, so ${mismatch} cannot match them`,
      `Open the map with ${option}, and convert the key. To read or delete keys of another type, open it with \`keyType: 'any'\`.`,
    );
  }

  /** Resolves to the current record, or to `null` if there is none or it is unavailable. */
  private ask(answer: Answer): Promise<KeySignature | null> {
    const { items, time } = this.environment;
    answer.askedMs = time.nowMs;
    // The request keeps its usual timeout, because it may start the crash recovery.
    const settings = { ...this.settings, origin: undefined, location: undefined };
    const asking = items.indexes.keyTypeOf(this.format.name, settings).then(
      (recorded) => {
        answer.recorded = recorded;
        return recorded;
      },
      () => null,
    );
    return Promise.race([asking, timeoutOf(time, WAIT_MS_MAX)]);
  }
}

function answerOf(store: IndexAccess, map: string): Answer {
  if (!answers.has(store)) answers.set(store, new Map());
  const byMap = answers.get(store)!;
  if (!byMap.has(map)) {
    if (byMap.size === ANSWER_COUNT_MAX) byMap.clear();
    byMap.set(map, { recorded: null, expected: null, askedMs: null, first: null });
  }
  return byMap.get(map)!;
}
