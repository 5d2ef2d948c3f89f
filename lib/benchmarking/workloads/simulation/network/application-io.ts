/**
 * The I/O of a workload module in a simulation: its sockets, its thread pool, and the services that it connects to.
 *
 * Invariants:
 * 1. From the module's import on, none of its code reaches a real socket.
 * 2. This file is loaded before any simulation starts, because modules such as `node:http` keep the timers that they find.
 */
import type { AsyncHook } from 'node:async_hooks';
import http from 'node:http';
import { type Fault, type SimulatedFault, undoOf } from '../../../../faults/fault.ts';
import { ITERATION_MS } from '../../../../simulator/real-host/costs.ts';
import { createAddonHook } from '../../../../simulator/real-host/node-api/addon-work.ts';
import { Origin } from '../../../../simulator/real-host/node-api/origin.ts';
import {
  refuseProcessesAndWrites,
  refuseSockets,
} from '../../../../simulator/real-host/node-api/real-io.ts';
import { Replacements } from '../../../../simulator/real-host/node-api/replacements.ts';
import { replaceFetch } from '../../../../simulator/real-host/node-api/virtual-fetch.ts';
import { replaceHttp } from '../../../../simulator/real-host/node-api/virtual-http.ts';
import {
  type NetworkOptions,
  VirtualNetwork,
} from '../../../../simulator/real-host/node-api/virtual-network.ts';
import { replacePool } from '../../../../simulator/real-host/node-api/virtual-pool.ts';
import type { VirtualMachine } from '../../../../simulator/real-host/virtual-machine.ts';
import { withCalls } from '../../module/calls.ts';
import { isOfFault } from './fault-errors.ts';
import type { RequestObserver } from './framing.ts';
import { callsOfSockets, RequestTap } from './request-tap.ts';
import { Services } from './services.ts';

const ADVICE =
  'A simulation cannot repeat that real I/O. It provides DynamoDB and Redis, so replace anything else with a mock that setup() starts. Write files synchronously.';

export class ApplicationIo {
  readonly network: VirtualNetwork;
  readonly services: Services;
  observer: RequestObserver | null = null;
  private readonly machine: VirtualMachine;
  private readonly always = new Replacements(() => true);
  private readonly inTasks: Replacements;
  private readonly addonHook: AsyncHook;

  constructor(machine: VirtualMachine, seed: number, onMisuse: (error: Error) => void) {
    const { loop } = machine;
    const { always } = this;
    const options: NetworkOptions = {
      loop,
      running: () => machine.process,
      drawDelayMs: () => ITERATION_MS,
      provide: (port) => this.services.provide(port),
      createTap: (end) => new RequestTap(end, () => this.observer),
      refuse(action, origin) {
        const error = origin.errorOf(`It ${action}. ${ADVICE}`);
        onMisuse(error);
        return error;
      },
    };
    this.machine = machine;
    this.services = new Services(machine, seed, onMisuse);
    this.network = new VirtualNetwork(always, options);
    replaceHttp(always, options.running);
    replaceFetch(always, options);
    refuseSockets(always, options.refuse);
    // The top level of the module runs before the clock starts, and may do any other I/O.
    this.inTasks = new Replacements(() => machine.hasBegun && !machine.isOutside);
    replacePool(this.inTasks, loop);
    refuseProcessesAndWrites(this.inTasks, options.refuse);
    this.addonHook = createAddonHook(machine, options.refuse);
    this.followOperations();
    always.publish();
  }

  watchAddons(): void {
    this.addonHook.enable();
  }

  /** True if an error that is no `RingletError` can be the result of an injected fault. */
  isOfFault(error: Error): boolean {
    return this.network.isUsed && isOfFault(error);
  }

  /** @param nodeIds The nodes that the fault names. */
  async inject(fault: SimulatedFault, nodeIds: readonly string[]): Promise<void> {
    if (fault.type === 'server-faults') await this.services.setFaults(fault.settings);
    else if (fault.type === 'full-disk') this.machine.fillDisks(nodeIds, fault.isFull);
    else this.network.reset();
  }

  /** Returns the events that remove the faults of the servers and the disks. */
  undos(): Fault[] {
    const names = [...this.machine.fullNodes];
    const faults: Fault[] = [
      { type: 'server-faults', settings: { ...this.services.faults } },
      { type: 'full-disk', names, isFull: names.length > 0 },
    ];
    return faults.flatMap((fault) => undoOf(fault) ?? []);
  }

  [Symbol.dispose](): void {
    this.addonHook.disable();
    this.inTasks.restore();
    this.always.restore();
    this.services.restoreEnvironment();
  }

  private followOperations(): void {
    // The handler of a request belongs to the operation that has sent it, although its connection may be older.
    this.always.functions(http.Server.prototype, {
      emit(real, args) {
        const [event, request] = args;
        if (event !== 'request') return real(...args);
        const calls = callsOfSockets.get(request.socket);
        const { emit } = request;
        request.emit = (...given: unknown[]) => withCalls(calls, () => emit.apply(request, given));
        return withCalls(calls, () => real(...args));
      },
    });
    // Some clients write their commands in an immediate, whose own stack has no line of the application.
    this.always.functions(globalThis, {
      setImmediate: (real, [callback, ...args]) => {
        if (this.observer === null || typeof callback !== 'function')
          return real(callback, ...args);
        const origin = new Origin();
        const apply = (...given: Parameters<typeof Reflect.apply>) =>
          origin.continueIn(() => Reflect.apply(...given));
        return real(new Proxy(callback, { apply }), ...args);
      },
    });
  }
}
