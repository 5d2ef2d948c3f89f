/** Links a module's calls to the requests that have served them, and draws the conclusions of `explain` from those. */
import {
  conclusionsOf,
  faultSpansOf,
  hostOf,
  type InspectedKey,
  nodeNames,
  type PastRequest,
  type RequestHistory,
  recordKeyOf,
} from '../../../workers/internal.ts';
import type { RecordKey } from '../../core/base/address.ts';
import type { Cluster } from '../../index.ts';
import { formatSeconds, type TimedEvent } from '../../simulator/internal.ts';
import type { ModuleCall } from './call-log.ts';
import { callerOf, type Observation } from './call-patterns.ts';

export interface RequestEvidence {
  readonly cluster: Cluster;
  /** The Unix time from which the timeline counts. */
  readonly startMs: number;
  readonly events: readonly TimedEvent[];
  readonly calls: readonly ModuleCall[];
  readonly history: RequestHistory;
}

/** The log of requests moves events of the same instant apart, and expiry times are whole milliseconds. */
const CLOCK_ERROR_MS = 1;

const MERGE_ADVICE =
  " The bucket's resolver, or the reader, must keep the changes of every sibling.";

export class RequestPatterns {
  private readonly evidence: RequestEvidence;
  private readonly keys: Map<ModuleCall, RecordKey | null>;

  constructor(evidence: RequestEvidence) {
    this.evidence = evidence;
    this.keys = new Map(evidence.calls.map((call) => [call, keyOf(evidence.cluster, call)]));
  }

  /** Returns the recorded requests of the key that a call names in its first argument. */
  requestsOf(call: ModuleCall): readonly PastRequest[] {
    return this.evidence.history.byKey.get(this.keys.get(call)!) ?? [];
  }

  /** Returns the time at which the value that a call has written expires. */
  expiryOf(call: ModuleCall): number {
    if (call.ttlMs !== undefined) return call.startMs + call.ttlMs;
    // The removal of a map item is a value that expires at once.
    const [expiresMs = Number.POSITIVE_INFINITY] = this.requestsOf(call)
      .filter((one) => one.type === 'write' && isDuring(one, call))
      .flatMap(({ siblings }) => (siblings ?? []).map((one) => one.expiresMs))
      .filter((ms) => ms > call.startMs + CLOCK_ERROR_MS);
    return call.method === 'delete' ? Number.POSITIVE_INFINITY : expiresMs;
  }

  /** Returns the conclusions of `explain`, with each request named by its operation and its line. */
  observations(): Observation[] {
    const { cluster, events, calls, history } = this.evidence;
    const [faults, nameOf] = [faultSpansOf(events), nodeNames(hostOf(cluster))];
    const callsByKey = Map.groupBy(calls, (call) => this.keys.get(call));
    return [...history.byKey].flatMap(([key, all]) => {
      const callOf = matchCalls(all, callsByKey.get(key) ?? []);
      const requests = all.map((one) => ({
        ...one,
        label: this.labelOf(one, callOf.get(one.number)),
      }));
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

  private labelOf({ type, startMs }: PastRequest, call: ModuleCall | undefined): string {
    return call === undefined
      ? `the ${type} at ${formatSeconds(startMs - this.evidence.startMs)}`
      : `the ${type} of ${callerOf(call)} (${call.position})`;
  }
}

/** Returns the call of each request, by the request's number. */
function matchCalls(
  requests: readonly PastRequest[],
  calls: readonly ModuleCall[],
): Map<number, ModuleCall> {
  const callOf = new Map<number, ModuleCall>();
  const taken = { read: new Set<ModuleCall>(), write: new Set<ModuleCall>() };
  for (const request of requests) {
    const { type, number } = request;
    // Concurrent calls of one key start their requests in their own order.
    const distanceOf = ({ endMs }: ModuleCall): number => Math.abs(endMs - request.endMs);
    const [call] = calls
      .filter((one) => isDuring(request, one) && (type === 'read' || one.method !== 'get'))
      .filter((one) => !taken[type].has(one))
      .sort((a, b) => distanceOf(a) - distanceOf(b));
    if (call === undefined) continue;
    callOf.set(number, call);
    taken[type].add(call);
  }
  return callOf;
}

function isDuring({ startMs }: PastRequest, call: ModuleCall): boolean {
  return call.startMs - CLOCK_ERROR_MS <= startMs && startMs <= call.endMs + CLOCK_ERROR_MS;
}

function keyOf(cluster: Cluster, { target }: ModuleCall): RecordKey | null {
  if (target.kind !== 'map' && target.kind !== 'bucket') return null;
  try {
    return recordKeyOf(cluster, target as InspectedKey);
  } catch {
    // The first argument of this call is no key.
    return null;
  }
}
