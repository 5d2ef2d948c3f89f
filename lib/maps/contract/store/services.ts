/**
 * A service is code that runs in the sequencer's thread on behalf of callers in any thread or
 * process. It uses maps without a round trip to its callers. The dispatchers of job queues are a
 * service.
 *
 * Each sequencer starts its own instance of a service at the first call, so the memory of a service
 * does not survive a failover. A table has no sequencer, so each table store starts an instance.
 */

import type { RequestSettings } from '../../../client/client.ts';
import { runOutsideTransaction } from '../../../client/nested-writes.ts';
import { json } from '../../../core/base/json.ts';

/**
 * Handles one call of a service. The signal in `settings` is aborted when a caller in another
 * thread or process disconnects.
 */
export type ServiceHandler = (request: never, settings: RequestSettings) => Promise<unknown>;

export interface Service<Environment = never> {
  /** The name by which the sequencer's thread loads the service for a remote caller. */
  readonly name: string;
  /** Starts an instance, which receives the `StoreEnvironment` of the maps in its thread. */
  start(environment: Environment): ServiceHandler;
}

export type CallService = (
  service: Service,
  request: unknown,
  settings: RequestSettings,
) => Promise<unknown>;

/** Returns a function that calls services in this thread, and starts each one at its first call. */
export function hostServices(environmentOf: () => object): CallService {
  const handlers = new Map<string, ServiceHandler>();
  const call: CallService = (service, request, settings) => {
    let handler = handlers.get(service.name);
    if (handler === undefined) {
      handler = service.start(environmentOf() as never);
      handlers.set(service.name, handler);
    }
    return handler(request as never, settings);
  };
  return (service, request, settings) =>
    runOutsideTransaction(() => call(service, request, settings));
}

/**
 * Encodes the requests and responses of remote calls. They can wrap stored JSON values, so they may
 * be nested more deeply than those.
 */
export const serviceCodec = json<unknown>({ depthMax: 128 });
