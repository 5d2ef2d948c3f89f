/**
 * The remote procedure calls that the web UI can make to a cluster. With a server, each call is a
 * POST request. With the in-browser simulator, it is a plain function call.
 */

import type { Clocks } from '../../core/base/time.ts';
import { RingletError } from '../../core/errors.ts';
import type { InspectedKey, LoggedEvent, NameOf } from '../../simulator/internal.ts';
import type { Explanation } from '../history/explanation.ts';
import { type Action, type ActionTarget, isAction, isEffectOf, runAction } from './actions.ts';
import {
  createFaultCalls,
  type FaultCalls,
  type FaultInjectingServer,
} from './faults/fault-calls.ts';
import {
  createItemCalls,
  type ItemCalls,
  type ItemTarget,
  type ServedStores,
} from './items/item-calls.ts';
import type { ItemRequest } from './items/item-view.ts';
import { keyOfJson } from './items/value-text.ts';
import type { JobCalls } from './jobs/job-view.ts';
import {
  createRequestCalls,
  type RequestCalls,
  type RequestTarget,
} from './requests/request-calls.ts';

/** All calls of the web UI. Their arguments and results must be JSON-serializable. */
export interface Calls extends ItemCalls, RequestCalls, FaultCalls, JobCalls {
  /** Applies an action to nodes, links or the ring. */
  act(action: Action): Promise<void>;
  /** Explains the recent requests of a key in a map or a bucket. */
  explain(request: ItemRequest): Promise<Explanation>;
  /** Starts or stops the sample load. The load pauses while no browser is connected. */
  load(isOn: boolean): Promise<void>;
}

export type CallName = keyof Calls;

/** The subset of a real or simulated cluster that the calls use. */
export type CallTarget = ActionTarget & ItemTarget & RequestTarget;

/** Starts and stops the web UI's load generator. */
interface LoadSwitch {
  switch(isOn: boolean): void;
}

interface CallOptions {
  readonly served?: ServedStores;
  readonly load?: LoadSwitch;
  /** The job queue calls. Missing in the browser's simulator, because queues need Node.js. */
  readonly jobs?: JobCalls;
  /** The request history of a real cluster, and the names of its nodes. */
  readonly history?: { explain(key: InspectedKey): Promise<Explanation>; readonly nameOf: NameOf };
  /** The cluster's DynamoDB and Redis server, or `null` if it has none. */
  readonly server?: FaultInjectingServer | null;
}

const rejectJobs = () =>
  Promise.reject(invalidInput('A simulated cluster does not support job queues'));
const noJobs: JobCalls = { listQueues: rejectJobs, readQueue: rejectJobs, changeJobs: rejectJobs };

/**
 * Creates the call handlers. Each validates its argument, because any local process can send
 * requests.
 */
export function createCalls(
  cluster: CallTarget,
  time: Clocks,
  { served, load, jobs = noJobs, server = null, history }: CallOptions = {},
): Calls {
  let isolating: Promise<unknown> = Promise.resolve();
  return {
    ...createItemCalls(cluster, time, served),
    ...createRequestCalls(cluster, history?.nameOf),
    ...createFaultCalls(server, time),
    ...jobs,
    async act(action) {
      if (!isAction(action)) {
        throw invalidInput(
          'Invalid action: expected an object such as {"type":"kill","nodes":["a"]}',
        );
      }
      if (action.type !== 'isolate') return runAction(cluster, action);
      // An isolation reads the network partition and then replaces it, so two must not overlap.
      const isolated = isolating.then(() => runAction(cluster, action));
      isolating = isolated.catch(() => {});
      return isolated;
    },
    async explain(request) {
      if (history === undefined)
        throw invalidInput(
          'A simulated cluster does not record its requests. Use the web UI of `ringlet start --page`',
        );
      const { store, key } = Object(request) as Partial<ItemRequest>;
      if (store?.kind !== 'map' && store?.kind !== 'bucket')
        throw invalidInput('Only the keys of maps and buckets can be explained');
      return history.explain({ ...store, key: keyOfJson(key) } as InspectedKey);
    },
    async load(isOn) {
      if (load === undefined) {
        throw invalidInput(
          'A simulated cluster generates its own load, which cannot be started or stopped',
        );
      }
      load.switch(isOn === true);
    },
  };
}

/** Returns a function that recognizes the events that a call causes, for the activity log. */
export function effectsOf(name: string, argument: unknown): (event: LoggedEvent) => boolean {
  if (name === 'act' && isAction(argument)) return (event) => isEffectOf(argument, event);
  // A server's faults include network faults, kills and restarts.
  return (event) =>
    name === 'setFaults' && (!('node' in event) || event.type === 'down' || event.type === 'up');
}

function invalidInput(problem: string): RingletError {
  return new RingletError('RINGLET_OPTION_INVALID', problem);
}
