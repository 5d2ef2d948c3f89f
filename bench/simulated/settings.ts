/** The settings of `ringlet bench` that the simulated gate and the comparison with threads run. */
import path from 'node:path';

const words = (text: string): string[] => text.split(' ');
const at = (...events: string[]): string[] => events.flatMap((event) => ['--at', event]);

const accounts = ['--workload', path.join(import.meta.dirname, 'accounts.ts')];
const zonesAt = (latency: string): string[] =>
  words(`--nodes 6 --zones 3 --zone-latency ${latency}`);
const ALL = 'a,b,c,d,e';

/** The scenarios in which the latency of maps must not regress. Each has a saved baseline. */
export const gates: Readonly<Record<string, readonly string[]>> = {
  'distant-zones': [
    ...accounts,
    ...zonesAt('100ms'),
    ...words('--records 500 --target 60 --duration 20s'),
  ],
  'slow-disks': [
    ...[...accounts, ...words('--records 500 --target 150 --duration 8s')],
    ...at(`0s slow-disk ${ALL} 30`),
  ],
  'hot-key-after-stall': [
    ...words('-P workloadf --api map --records 1 --target 100 --duration 24s'),
    ...at(`0s slow-disk ${ALL} 10`, `1s slow-disk ${ALL} 6000`, `7s slow-disk ${ALL} 10`),
  ],
  overload: [
    ...words(
      '-P workloadf --api map --records 1000 --node-capacity 150 --target 100 --duration 16s',
    ),
    ...at('1s rate 500', '5s rate 100'),
  ],
};

const mixed = words('-P workloada --records 100 --target 200 --arrivals poisson');

/** Settings in which latency, and not the CPU, decides the result. */
export const comparisons: Readonly<Record<string, readonly string[]>> = {
  'Zones 40 ms apart, R=1 W=1': [...mixed, ...zonesAt('40ms'), '--replication', '3,1,1'],
  'Zones 40 ms apart, R=2 W=2': [...mixed, ...zonesAt('40ms')],
  'Zones 40 ms apart, R=1 W=3': [...mixed, ...zonesAt('40ms'), '--replication', '3,1,3'],
  'Zones 5 ms apart, R=2 W=2': [...mixed, ...zonesAt('5ms')],
  'Zones 40 ms apart, a map': [...mixed, ...zonesAt('40ms'), '--api', 'map'],
  'Zones 40 ms apart, one isolated, R=2 W=2': [
    ...mixed,
    ...zonesAt('40ms'),
    ...at('0s isolate zone-1'),
  ],
  'Disks 20 ms slower, a map': [...mixed, '--api', 'map', ...at(`0s slow-disk ${ALL} 20`)],
  'Nodes at 90% of a capacity of 110': [...mixed, ...words('--records 2000 --node-capacity 110')],
  'No injected latency': mixed,
};
