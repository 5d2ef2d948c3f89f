/** The DynamoDB and Redis servers of a simulation. They start at their first connection, on the cluster under test. */

import { readEnvFiles } from '../../../../emulators/endpoint-variables.ts';
import type { FaultOptions } from '../../../../emulators/fault-options.ts';
import { DYNAMO_PORT, REDIS_PORT } from '../../../../emulators/ports.ts';
import { forgetScripts } from '../../../../emulators/redis/commands/command-table.ts';
import type { ServedCluster } from '../../../../emulators/served-cluster.ts';
import { clearMarker, redirectClients } from '../../../../emulators/test-environment.ts';
import type { Cluster } from '../../../../index.ts';
import type { VirtualMachine } from '../../../../simulator/real-host/virtual-machine.ts';

/** The variables name other ports than the default ones, on which the application itself may listen. */
const [port, redisPort] = [58_000, 56_379];

const PORTS: ReadonlyMap<number, number> = new Map([
  [port, port],
  [DYNAMO_PORT, port],
  [redisPort, redisPort],
  [REDIS_PORT, redisPort],
]);

const setRealTimeout = setTimeout;

export function isPortOfService(given: number | undefined): boolean {
  return given === port || given === redisPort;
}

export class Services {
  faults: FaultOptions = {};
  private readonly machine: VirtualMachine;
  private readonly seed: number;
  private readonly cluster = Promise.withResolvers<Cluster>();
  private readonly environment = { ...process.env };
  private readonly clusters = new Set<Cluster>();
  private readonly onMisuse: (error: Error) => void;
  private served: Promise<ServedCluster> | null = null;

  /** Points the environment at the servers, as `ringlet try` does. */
  constructor(machine: VirtualMachine, seed: number, onMisuse: (error: Error) => void) {
    this.onMisuse = onMisuse;
    this.machine = machine;
    this.seed = seed;
    const addresses = {
      url: `http://127.0.0.1:${port}`,
      redisUrl: `redis://127.0.0.1:${redisPort}`,
    };
    // All Redis servers of a thread share their scripts, but a seed must not find those of an earlier one.
    forgetScripts();
    clearMarker(process.env);
    redirectClients(process.env, addresses, 'simulation', readEnvFiles('.'));
  }

  get isStarted(): boolean {
    return this.served !== null;
  }

  /** A connection that the module has opened while it was imported waits for this call. */
  useCluster(cluster: Cluster): void {
    this.cluster.resolve(cluster);
    this.clusters.add(cluster);
    this.checkClusters();
  }

  /** Returns the port of the server that a port stands for, or `null`. */
  provide(given: number): number | null {
    if (PORTS.has(given)) this.served ??= this.start();
    this.checkClusters();
    return PORTS.get(given) ?? null;
  }

  private checkClusters(): void {
    if (!this.isStarted || this.clusters.size < 2) return;
    const problem =
      'The sides of a comparison would share the DynamoDB and Redis servers of one cluster';
    this.onMisuse(new Error(`${problem}. Run each side as a benchmark of its own.`));
  }

  async setFaults(faults: FaultOptions): Promise<void> {
    this.faults = faults;
    await (await this.served)?.setFaults(faults);
  }

  restoreEnvironment(): void {
    for (const name of Object.keys(process.env))
      if (!(name in this.environment)) delete process.env[name];
    Object.assign(process.env, this.environment);
  }

  /** The servers run outside the instances, and in none of the application's async contexts. */
  private start(): Promise<ServedCluster> {
    const { loop } = this.machine;
    const open = async (): Promise<ServedCluster> => {
      const cluster = await this.cluster.promise;
      // Only the first simulation of a thread evaluates these files, so they must not draw its random numbers.
      const outside = new Promise((resolve) => setRealTimeout(resolve));
      const importing = outside.then(() => import('../../../../emulators/served-cluster.ts'));
      const { openServed } = await loop.hold(importing);
      const { seed, faults } = this;
      return openServed(cluster, { port, redisPort, seed, faults }, null, 'none');
    };
    return new Promise((resolve) => loop.schedule(0, () => resolve(open()), null));
  }
}
