/**
 * The tracers of a shared cluster's map sequencer. Its client has room for one tracer, but any
 * number of cluster objects and client processes can trace their map requests at the same time.
 * Each tracer receives all events, and ignores those of other tracers' requests.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import type { Client, ClientTracer } from '../../lib/client/client.ts';
import type { TraceRecorder, TraceScope } from '../../lib/cluster/tracing.ts';
import { tracesIn } from '../../lib/core/base/steps.ts';

const scope = new AsyncLocalStorage<TraceRecorder>();

/**
 * Tells the map sequencer which trace a request belongs to. `disable` does nothing, because the
 * other cluster objects in this process still need the scope after one has closed.
 */
export const traceScope: TraceScope = {
  run: (recorder, work) => scope.run(recorder, work),
  getStore: () => scope.getStore(),
  disable() {},
};

export class SequencerTracers implements ClientTracer {
  private readonly client: Pick<Client, 'trace'>;
  private readonly tracers = new Map<object, ClientTracer>();

  constructor(client: Pick<Client, 'trace'>) {
    this.client = client;
  }

  /** Returns an object through which one tracer is set and removed without affecting the others. */
  createSlot(): Pick<Client, 'trace'> {
    const slot = {
      trace: (tracer: ClientTracer | null): void => {
        if (tracer === null) this.tracers.delete(slot);
        else this.tracers.set(slot, tracer);
        this.client.trace(this.tracers.size === 0 ? null : this);
      },
    };
    return slot;
  }

  get needsCoordinators(): boolean {
    return [...this.tracers.values()].some(({ needsCoordinators }) => needsCoordinators);
  }

  currentTraces(): readonly unknown[] {
    return tracesIn(traceScope);
  }

  readonly onSend: ClientTracer['onSend'] = (target, message) => {
    let sent = message;
    for (const tracer of this.tracers.values()) sent = tracer.onSend(target, sent);
    return sent;
  };

  readonly onAsked: ClientTracer['onAsked'] = (...event) => {
    for (const tracer of this.tracers.values()) tracer.onAsked(...event);
  };

  readonly onDirectWrite: ClientTracer['onDirectWrite'] = (...event) => {
    for (const tracer of this.tracers.values()) tracer.onDirectWrite(...event);
  };

  readonly onDirectReply: ClientTracer['onDirectReply'] = (...event) => {
    for (const tracer of this.tracers.values()) tracer.onDirectReply(...event);
  };

  readonly onDirectRead: ClientTracer['onDirectRead'] = (...event) => {
    for (const tracer of this.tracers.values()) tracer.onDirectRead(...event);
  };

  readonly onCachedRead: ClientTracer['onCachedRead'] = (...event) => {
    for (const tracer of this.tracers.values()) tracer.onCachedRead(...event);
  };

  readonly onEnded: ClientTracer['onEnded'] = (...event) => {
    for (const tracer of this.tracers.values()) tracer.onEnded(...event);
  };
}
