/**
 * A client process's message observers and traces, whose events come from the host process
 * (`client-observers.ts`).
 *
 * Invariant: the time of an event is converted to this process's clock, and is never earlier than
 * the request that caused it. Traces depend on that order.
 */
import type { Observation } from '../../lib/cluster/trace-spans.ts';
import type { TraceRecorder } from '../../lib/cluster/tracing.ts';
import type { VerdictEvent, VerdictFilter } from '../../lib/core/network/observers.ts';
import { hostTime } from '../system/host-time.ts';
import type { HostNotification, ObserverMethods } from './host-messages.ts';
import { traceScope } from './sequencer-tracers.ts';

/** The number of times that the host's clock is read. The fastest response is the most accurate. */
const CLOCK_SAMPLE_COUNT = 5;

type Listener = (observation: Observation) => void;
type Stop = () => Promise<void>;

export class RemoteObservers {
  private readonly host: ObserverMethods;
  private readonly listeners = new Map<number, Listener>();
  private readonly traces = new Map<TraceRecorder | undefined, number>();
  private lastId = 0;

  constructor(host: ObserverMethods) {
    this.host = host;
  }

  observeNetwork(filter: VerdictFilter, listener: (event: VerdictEvent) => void): Promise<Stop> {
    const id = ++this.lastId;
    return this.add(id, listener as Listener, () => this.host.observeNetwork({ id, filter }));
  }

  recordRequests(): Promise<Stop> {
    const id = ++this.lastId;
    return this.add(
      id,
      () => {},
      () => this.host.recordRequests(id),
    );
  }

  /** Records what the host's sequencer does for the map requests in a recorder's scope. */
  async traceSequencer(recorder: TraceRecorder): Promise<Stop> {
    const id = ++this.lastId;
    const record: Listener = (observation) => recorder.add(observation);
    const { useCoordinators } = recorder;
    const stop = await this.add(id, record, () =>
      this.host.traceSequencer({ id, useCoordinators }),
    );
    this.traces.set(recorder, id);
    return () => {
      this.traces.delete(recorder);
      return stop();
    };
  }

  /** Returns the ID of the trace that the running code belongs to, or 0 if there is none. */
  readonly currentTrace = (): number =>
    this.traces.size === 0 ? 0 : (this.traces.get(traceScope.getStore()) ?? 0);

  receive({ id, observation }: Extract<HostNotification, { type: 'observation' }>): void {
    this.listeners.get(id)?.(observation);
  }

  private async add(id: number, listener: Listener, start: () => Promise<void>): Promise<Stop> {
    const offsetMs = await this.measureClockOffset();
    this.listeners.set(id, (event) => listener({ ...event, timeMs: event.timeMs + offsetMs }));
    const stop = async (): Promise<void> => {
      this.listeners.delete(id);
      // The host also removes the observer when the connection closes.
      await this.host.unobserve(id).catch(() => {});
    };
    try {
      await start();
    } catch (error) {
      void stop();
      throw error;
    }
    return stop;
  }

  /** Returns an upper bound of the difference between this process's clock and the host's. */
  private async measureClockOffset(): Promise<number> {
    let offsetMs = Number.POSITIVE_INFINITY;
    for (let count = 0; count < CLOCK_SAMPLE_COUNT; count++) {
      const hostMs = await this.host.readClock(null);
      offsetMs = Math.min(offsetMs, hostTime.nowMs - hostMs);
    }
    return offsetMs;
  }
}
