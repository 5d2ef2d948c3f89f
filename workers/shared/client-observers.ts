/**
 * The host's side of one client process's message observers and traces. `remote-observers.ts` is
 * the client's side.
 *
 * Invariant: a client's observers end when it disconnects, because they can disable the read caches.
 */
import type { Observation } from '../../lib/cluster/trace-spans.ts';
import { TraceRecorder, Tracing } from '../../lib/cluster/tracing.ts';
import { RingletError } from '../../lib/core/errors.ts';
import type { ThreadHost } from '../host/thread-host.ts';
import { hostTime } from '../system/host-time.ts';
import { checkValid } from '../transport/formats.ts';
import type { RunInTrace } from '../transport/item-server.ts';
import { either, flag, integer, listOf, oneOf, struct } from '../transport/schemas.ts';
import type { HostNotification, ObserverMethods } from './host-messages.ts';
import { type SequencerTracers, traceScope } from './sequencer-tracers.ts';

/** All clients together may use half of a thread's observers. The rest are left for the host. */
const OBSERVER_COUNT_MAX = 32;

/** Counts the observers of all client processes. */
export interface ObserverBudget {
  usedCount: number;
}

interface ClientObserversOptions {
  readonly host: () => ThreadHost;
  readonly tracers: () => SequencerTracers;
  readonly notify: (notification: HostNotification) => void;
  readonly budget: ObserverBudget;
}

type Listener = (observation: Observation) => void;
type Stop = () => Promise<void>;

const numbers = either(oneOf(null), listOf(integer()));
const isFilter = struct({
  sources: numbers,
  targets: numbers,
  kinds: numbers,
  isTraced: either(oneOf(undefined), flag),
});

/** A recorder that sends each event to the client, which builds the spans. */
class ForwardingRecorder extends TraceRecorder {
  private readonly forward: Listener;

  constructor(useCoordinators: boolean, forward: Listener) {
    super(useCoordinators);
    this.forward = forward;
  }

  override add(observation: Observation): void {
    super.add(observation);
    this.forward(observation);
  }
}

export class ClientObservers {
  private readonly options: ClientObserversOptions;
  private readonly observers = new Map<number, Promise<Stop>>();
  private readonly recorders = new Map<number, TraceRecorder>();

  constructor(options: ClientObserversOptions) {
    this.options = options;
  }

  readonly methods: ObserverMethods = {
    readClock: async () => hostTime.nowMs,
    observeNetwork: async ({ id, filter }) => {
      checkValid(isFilter(filter), 'message filter');
      await this.add(id, (host, listener) => host.observeNetwork(filter, listener));
    },
    traceSequencer: ({ id, useCoordinators }) =>
      this.add(id, (host, listener) =>
        this.trace(id, host, new ForwardingRecorder(useCoordinators === true, listener)),
      ),
    recordRequests: (id) => this.add(id, (host) => host.recordRequests()),
    unobserve: (id) => this.remove(id),
  };

  readonly runInTrace: RunInTrace = (trace, work) => {
    const recorder = this.recorders.get(trace);
    return recorder === undefined ? work() : traceScope.run(recorder, work);
  };

  private async trace(id: number, host: ThreadHost, recorder: TraceRecorder): Promise<Stop> {
    const client = this.options.tracers().createSlot();
    const tracing = new Tracing({
      client,
      host,
      time: hostTime,
      scope: traceScope,
      nameOf: String,
    });
    this.recorders.set(id, recorder);
    await tracing.begin(recorder);
    return () => tracing.end(recorder);
  }

  private async add(
    id: number,
    start: (host: ThreadHost, listener: Listener) => Promise<Stop>,
  ): Promise<void> {
    const { host, notify, budget } = this.options;
    checkValid(Number.isInteger(id) && !this.observers.has(id), 'observer ID');
    if (budget.usedCount >= OBSERVER_COUNT_MAX) {
      const problem = `The client processes already have ${OBSERVER_COUNT_MAX} message observers, which is the limit`;
      const advice = 'Stop an observer or wait for a trace to finish, then retry.';
      throw new RingletError('RINGLET_OVERLOADED', problem, { advice });
    }
    const started = start(host(), (observation) =>
      notify({ type: 'observation', id, observation }),
    );
    this.observers.set(id, started);
    budget.usedCount++;
    await started;
  }

  private async remove(id: number): Promise<void> {
    const started = this.observers.get(id);
    if (started === undefined) return;
    this.observers.delete(id);
    this.recorders.delete(id);
    // Errors are ignored, because a host that has closed has no observer to remove.
    await started.then((stop) => stop()).catch(() => {});
    this.options.budget.usedCount--;
  }

  close(): void {
    for (const id of this.observers.keys()) void this.remove(id);
  }
}
