/**
 * The calls of the page to a cluster, besides its views. Behind a server each call is a POST, and
 * in the browser's own simulator it is a plain call.
 */
import type { Clocks } from '../core/base/time.ts';
import { RingletError } from '../core/errors.ts';
import { type Action, type ActionTarget, isAction, runAction } from './actions.ts';
import { createFaultCalls, type FaultCalls, type FaultyServer } from './faults/fault-calls.ts';
import {
  createItemCalls,
  type ItemCalls,
  type ItemTarget,
  type ServedStores,
} from './items/item-calls.ts';
import type { JobCalls } from './jobs/job-view.ts';
import {
  createRequestCalls,
  type RequestCalls,
  type RequestTarget,
} from './requests/request-calls.ts';

/** Arguments and results are JSON. */
export interface Calls extends ItemCalls, RequestCalls, FaultCalls, JobCalls {
  /** Does something to nodes or links. */
  act(action: Action): Promise<void>;
  /** Switches on or off a load of the page's own. It pauses while no page is open. */
  load(isOn: boolean): Promise<void>;
}

export type CallName = keyof Calls;

/** The parts of a cluster, running or simulated, that the calls use. */
export type CallTarget = ActionTarget & ItemTarget & RequestTarget;

/** The page's own load, which `load.ts` makes. */
interface LoadSwitch {
  switch(isOn: boolean): void;
}

interface CallOptions {
  readonly served?: ServedStores;
  readonly load?: LoadSwitch;
  /** Missing in a browser, where queues cannot run. */
  readonly jobs?: JobCalls;
  /** `null` if nobody serves the cluster. */
  readonly server?: FaultyServer | null;
}

const refuseJobs = () => Promise.reject(mistake('A simulated cluster does not support job queues'));
const noJobs: JobCalls = { listQueues: refuseJobs, readQueue: refuseJobs, changeJobs: refuseJobs };

/** Every call checks its argument, which any program on this machine can send. */
export function createCalls(
  cluster: CallTarget,
  time: Clocks,
  { served, load, jobs = noJobs, server = null }: CallOptions = {},
): Calls {
  return {
    ...createItemCalls(cluster, time, served),
    ...createRequestCalls(cluster),
    ...createFaultCalls(server, time),
    ...jobs,
    async act(action) {
      if (!isAction(action)) {
        throw mistake('Invalid action: expected an object such as {"type":"kill","nodes":["a"]}');
      }
      await runAction(cluster, action);
    },
    async load(isOn) {
      if (load === undefined) {
        throw mistake(
          'A simulated cluster generates its own load, which cannot be started or stopped',
        );
      }
      load.switch(isOn === true);
    },
  };
}

function mistake(problem: string): RingletError {
  return new RingletError('RINGLET_OPTION_INVALID', problem);
}
