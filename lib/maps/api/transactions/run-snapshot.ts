/**
 * Implements `snapshot()`. Only its callback needs a place in a window. If that has to wait, the snapshot opens when the
 * callback starts or the client makes its next write, whichever comes first. A queued snapshot therefore holds up only
 * large writes, and keeps no history unless it must.
 */

import type { RequestSettings } from '../../../client/client.ts';
import { withEnclosing } from '../../../client/nested-writes.ts';
import { closedError } from '../../../client/request-errors.ts';
import { addAbortListener, removeAbortListener } from '../../../core/base/abort-listeners.ts';
import { checkFunction, checkSignal, noOptions, readOptions } from '../../../core/base/check.ts';
import { countCall } from '../../../core/base/work-counts.ts';
import { checkTimeout } from '../../../core/config/durations.ts';
import { abortError, checkAborted } from '../../../core/errors.ts';
import type { CallbackPlace } from '../../contract/admission/place.ts';
import { expiredError } from '../../contract/store/isolation-errors.ts';
import type { StoreEnvironment } from '../../contract/store/map-environment.ts';
import type { SnapshotSource } from '../../contract/store/snapshot-source.ts';
import { readsOf } from '../reads/map-reads.ts';
import { LEASE_FACTOR, LEASE_MS_MAX, openSource } from './open-source.ts';
import { ViewState } from './view-state.ts';
import { type Snapshot, viewOf } from './views.ts';

/** The options of `snapshot()`. */
export interface SnapshotOptions {
  /**
   * How long the snapshot can be read, in milliseconds. Later reads fail with RINGLET_SNAPSHOT_EXPIRED.
   *
   * @default 60000
   */
  readonly timeoutMs?: number | undefined;
  /** A signal that makes all further reads fail with RINGLET_ABORTED. @default none */
  readonly signal?: AbortSignal | undefined;
}

const optionNames = { timeoutMs: true, signal: true } as const;
const TIMEOUT_MS = 60_000;

export async function runSnapshot<Result>(
  environment: StoreEnvironment,
  callback: (view: Snapshot) => Result | Promise<Result>,
  options: SnapshotOptions = noOptions,
): Promise<Result> {
  countCall();
  checkFunction('callback', callback);
  const given = readOptions('snapshot option', options, optionNames);
  const { timeoutMs = TIMEOUT_MS } = given;
  const leaseMs = checkTimeout('timeoutMs', timeoutMs);
  const signal = checkSignal(given.signal);
  const settings = withEnclosing({ ...readsOf(environment).settings, signal });
  const { admission } = environment.items;
  const open = (own: RequestSettings, ownLeaseMs: number) =>
    openSource(environment, { leaseMs: ownLeaseMs, reserved: null }, own, () =>
      checkAborted('snapshot()', signal),
    );
  let early = null as Promise<SnapshotSource> | null;
  const openEarly = (origin: CallbackPlace): void => {
    const queuedMsMax = LEASE_FACTOR * settings.timeoutMs;
    early = open({ ...settings, origin }, Math.min(LEASE_MS_MAX, queuedMsMax + leaseMs));
    early.catch(() => {});
  };
  const read = async (own: RequestSettings, place?: CallbackPlace): Promise<Result> => {
    const opened = early;
    early = null;
    const source = await (opened ?? open(own, leaseMs));
    return readSnapshot(environment, callback, source, signal, place, opened && leaseMs);
  };
  try {
    return await (admission?.snapshot(settings, openEarly, read) ?? read(settings));
  } finally {
    early?.then((unread) => unread.close()).catch(() => {});
  }
}

/** @param leaseMs The time after which this client must end the snapshot, or `null` if the store does so. */
async function readSnapshot<Result>(
  environment: StoreEnvironment,
  callback: (view: Snapshot) => Result | Promise<Result>,
  source: SnapshotSource,
  signal: AbortSignal | null,
  place: CallbackPlace | undefined,
  leaseMs: number | null,
): Promise<Result> {
  const state = new ViewState('snapshot', source, environment, place);
  if (place !== undefined) {
    place.endWait(environment.time);
    place.activity = state.calls;
    state.tracksReads = place.call.wasQueued;
  }
  const onAbort = () => state.end(() => abortError('snapshot()', signal!, true));
  const onDue = (): void => {
    state.end(() => expiredError('deadline'));
    source.close();
  };
  const deadlines = environment.items.admission?.deadlines;
  const deadline =
    leaseMs === null ? null : deadlines!.add(environment.time.nowMs + leaseMs, onDue);
  addAbortListener(signal, onAbort);
  try {
    checkAborted('snapshot()', signal);
    if (environment.closed?.aborted === true) throw closedError('snapshot');
    return await callback(viewOf(state, environment));
  } finally {
    deadlines?.cancel(deadline);
    removeAbortListener(signal, onAbort);
    state.end();
    source.close();
  }
}
