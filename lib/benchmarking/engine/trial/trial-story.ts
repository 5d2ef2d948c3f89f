/** Tells the story of a module's failed run, from its faults, its calls and their requests. */
import {
  conclusionsOf,
  faultSpansOf,
  hostOf,
  type InspectedKey,
  nodeNames,
  type PastRequest,
  type RequestHistory,
  recordKeyOf,
} from '../../../../workers/internal.ts';
import type { RecordKey } from '../../../core/base/address.ts';
import type { Cluster } from '../../../index.ts';
import {
  formatSeconds,
  STORY_LIMITS,
  type Story,
  sectionOf,
  type TimedEvent,
} from '../../../sim/internal.ts';
import type { TimelineEvent } from '../timeline/events.ts';
import type { ModuleCall } from './call-log.ts';
import { type Observation, patternsOf } from './call-patterns.ts';

export interface Evidence {
  readonly cluster: Cluster;
  /** The Unix time from which the timeline counts. */
  readonly startMs: number;
  readonly timeline: readonly TimelineEvent[];
  readonly events: readonly TimedEvent[];
  readonly calls: readonly ModuleCall[];
  readonly history: RequestHistory;
}

/** The log of requests moves events of the same instant apart, and expiry times are whole milliseconds. */
const CLOCK_ERROR_MS = 1;

/** The number of last calls that are shown besides those of the observations. */
const LAST_CALL_COUNT = 2;

const MERGE_ADVICE =
  " The bucket's resolver, or the reader, must keep the changes of every sibling.";

export function storyOf(evidence: Evidence, problem: string): Story {
  const { cluster, startMs, timeline, calls, history } = evidence;
  const keys = new Map(calls.map((call) => [call, keyOf(cluster, call)]));
  const isPartOf = (request: PastRequest, call: ModuleCall): boolean =>
    keys.get(call) === request.key &&
    call.startMs - CLOCK_ERROR_MS <= request.startMs &&
    request.startMs <= call.endMs + CLOCK_ERROR_MS;
  const expiryOf = (call: ModuleCall): number => {
    const writes = (history.byKey.get(keys.get(call)!) ?? []).filter(
      (one) => one.type === 'write' && isPartOf(one, call),
    );
    // The removal of a map item is a value that expires at once.
    const [expiresMs = Number.POSITIVE_INFINITY] = writes
      .flatMap(({ siblings }) => (siblings ?? []).map((one) => one.expiresMs))
      .filter((ms) => ms > call.startMs + CLOCK_ERROR_MS);
    return call.method === 'delete' ? Number.POSITIVE_INFINITY : expiresMs;
  };
  const observations = [
    ...patternsOf(calls, { startMs, expiryOf }),
    ...requestPatternsOf(evidence, isPartOf),
  ]
    .sort((a, b) => a.atMs - b.atMs)
    .slice(-STORY_LIMITS.observations);
  const rowOf = (call: ModuleCall) => ({
    atMs: call.startMs - startMs,
    endMs: (Number.isFinite(call.endMs) ? call.endMs : call.startMs) - startMs,
    text: describeCall(call, startMs),
  });
  const failed = calls.filter(({ error }) => error !== null);
  // The latest observation and the last calls come first, because a shrunk run ends soon after its bug.
  const last = calls.slice(observations.length > 0 ? -LAST_CALL_COUNT : 0).reverse();
  const notable = new Set([...observations.toReversed().flatMap((one) => one.calls), ...last]);
  const shown = [...notable].slice(0, STORY_LIMITS.calls).sort((a, b) => a.startRank - b.startRank);
  const faults = timeline.map(({ atSeconds, command }) => ({
    atMs: 1000 * atSeconds,
    text: command,
  }));
  return {
    sections: [
      sectionOf('Faults', faults, STORY_LIMITS.faults),
      sectionOf('Failed calls', failed.map(rowOf), STORY_LIMITS.failures),
      sectionOf(
        shown.length < calls.length ? `Notable calls (${calls.length} were made)` : 'Calls',
        shown.map(rowOf),
        STORY_LIMITS.calls,
      ),
    ],
    observations: observations.map(({ text }) => text),
    problem,
  };
}

function keyOf(cluster: Cluster, { target }: ModuleCall): RecordKey | null {
  try {
    return recordKeyOf(cluster, target as InspectedKey);
  } catch {
    // The first argument of this call is no key.
    return null;
  }
}

/** Returns the conclusions of `explain`, with each request named by its time and its line. */
function requestPatternsOf(
  { cluster, startMs, events, calls, history }: Evidence,
  isPartOf: (request: PastRequest, call: ModuleCall) => boolean,
): Observation[] {
  const [faults, nameOf] = [faultSpansOf(events), nodeNames(hostOf(cluster))];
  return [...history.byKey.values()].flatMap((all) => {
    const callOf = new Map<number, ModuleCall>();
    const requests = all.map((request) => {
      // Concurrent calls of one key start their requests in their own order.
      const candidates = calls.filter(
        (call) => isPartOf(request, call) && (request.type === 'read' || call.method !== 'get'),
      );
      const taken = all
        .filter(({ type }) => type === request.type)
        .map(({ number }) => callOf.get(number));
      const distanceOf = ({ endMs }: ModuleCall): number => Math.abs(endMs - request.endMs);
      const [call] = candidates
        .filter((one) => !taken.includes(one))
        .sort((a, b) => distanceOf(a) - distanceOf(b));
      if (call === undefined)
        return {
          ...request,
          label: `the ${request.type} at ${formatSeconds(request.startMs - startMs)}`,
        };
      callOf.set(request.number, call);
      return {
        ...request,
        label: `the ${request.type} of ${call.operation ?? 'background work'} (${call.position})`,
      };
    });
    return conclusionsOf({ requests, faults, nameOf }).flatMap(
      ({ kind, text, requests: named }) => {
        const own = named.flatMap(({ number }) => callOf.get(number) ?? []);
        if (kind === 'failure' || own.length === 0) return [];
        return {
          atMs: named[0]!.endMs,
          text: `${own[0]!.subject}: ${text}${kind === 'siblings' ? MERGE_ADVICE : ''}`,
          calls: own,
        };
      },
    );
  });
}

function describeCall(
  { operation, position, text, result, error, startMs, endMs }: ModuleCall,
  runStartMs: number,
): string {
  const end =
    endMs - startMs >= 100 && Number.isFinite(endMs)
      ? ` at ${formatSeconds(endMs - runStartMs)}`
      : '';
  const outcome = !Number.isFinite(endMs)
    ? ' was still in flight'
    : error === null
      ? `${result && ` returned ${result}`}${end && !result ? ' finished' : ''}${end}`
      : ` failed${end} with ${error.code}${error.isUnknown ? ', outcome unknown' : ''}`;
  return `${operation ?? (startMs < runStartMs ? 'before the run' : 'background')}  ${position}  ${text}${outcome}`;
}
