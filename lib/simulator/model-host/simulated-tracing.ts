/**
 * Implements `cluster.trace` for a simulated cluster. The messages of a traced request carry a
 * trace ID, so tracing changes the run. It is therefore recorded like any other action, and forks
 * trace the same requests.
 */
import type { ClientTracer } from '../../client/client.ts';
import type { Trace } from '../../cluster/trace.ts';
import {
  type TraceOptions,
  type TraceRecorder,
  Tracing,
  type TracingOptions,
} from '../../cluster/tracing.ts';
import { RingletError } from '../../core/errors.ts';
import { isTraceable, tracedRequest } from '../../core/protocol/messages.ts';
import { traceIdOfRequest } from '../../core/protocol/trace-ids.ts';
import type { RecordedWorld } from './recorded-world.ts';

interface SimulatedTracingOptions extends Pick<TracingOptions, 'host' | 'time' | 'nameOf'> {
  readonly recorded: RecordedWorld;
}

/**
 * The tracer that is used when a copy (fork) of the cluster replays traced requests. It adds the
 * same trace IDs as the original, but records no spans.
 */
const silentTracer: ClientTracer = {
  needsCoordinators: false,
  currentTraces: () => [],
  onAsked: () => {},
  onSend: (_target, message) =>
    isTraceable(message)
      ? tracedRequest({ traceId: traceIdOfRequest(message.requestId), request: message })
      : message,
  onDirectWrite: () => {},
  onDirectReply: () => {},
  onDirectRead: () => {},
  onCachedRead: () => {},
  onEnded: () => {},
};

export class SimulatedTracing {
  private readonly tracing: Tracing;
  /**
   * The recorder of the active trace. Only one trace can be active, because the simulator has no
   * async context to distinguish the callers of two traces.
   */
  private recorder: TraceRecorder | undefined;
  private isTracing = false;
  private useCoordinators = false;

  constructor({ recorded, ...options }: SimulatedTracingOptions) {
    const trace = (tracer: ClientTracer | null): void => {
      const silent = tracer && { ...silentTracer, needsCoordinators: this.useCoordinators };
      recorded.act((target) => {
        const own = target === recorded.target ? tracer : silent;
        for (const client of target.world.clients) client.trace(own);
      });
    };
    const scope = {
      run: <T>(recorder: TraceRecorder, work: () => T): T => {
        this.recorder = recorder;
        return work();
      },
      getStore: () => this.recorder,
      disable: () => {
        this.recorder = undefined;
      },
    };
    this.tracing = new Tracing({ ...options, client: { trace }, scope });
  }

  /** Runs `work` and records a trace of its requests. See `SimulatedCluster.trace`. */
  async trace<T>(work: () => T | Promise<T>, options: TraceOptions): Promise<Trace<T>> {
    if (this.isTracing) {
      const problem = 'trace(): a simulated cluster can record only one trace at a time';
      const advice = 'Wait for the current trace to finish before you start another.';
      throw new RingletError('RINGLET_OVERLOADED', problem, { advice });
    }
    this.isTracing = true;
    this.useCoordinators = options?.useCoordinators === true;
    try {
      return await this.tracing.trace(work, options);
    } finally {
      this.isTracing = false;
    }
  }
}
