/** The benchmarks that are timelines of `ringlet bench`. All of them run YCSB A with uniform keys. */

export interface Scenario {
  readonly description: string;
  /** The options of `ringlet bench`, separated by spaces. */
  readonly options: string;
  /** The default length of a phase. */
  readonly phaseSeconds: number;
  /** The length of the run, in phases. */
  readonly phaseCount: number;
  /** The REPL commands, with their times in phases. */
  readonly events: readonly (readonly [time: number, ...commands: string[]])[];
}

export const FAULTY_NODE = 'b';
export const DISK_DELAY_MS = 200;

const LARGE_MAP = '--api map --records 400000 --target 1000';
const SMALL_VALUES = '-p fieldcount=1 -p fieldlength=100';

export const scenarios: Readonly<Record<string, Scenario>> = {
  resilience: {
    description: 'measure latency and errors during node faults',
    options: LARGE_MAP,
    phaseSeconds: 10,
    phaseCount: 12,
    events: [
      [1, `slow-disk ${FAULTY_NODE} ${DISK_DELAY_MS}ms`],
      [2, `slow-disk ${FAULTY_NODE} 0`],
      [3, `kill ${FAULTY_NODE}`],
      [4, `restart ${FAULTY_NODE}`],
      [6, 'join f'],
    ],
  },
  flush: {
    description: 'measure a slow disk for long enough to include flushes',
    options: LARGE_MAP,
    // Each node receives 300 KB of values per second, and its write buffer holds 56 MiB.
    phaseSeconds: 240,
    phaseCount: 2,
    events: [[1, `slow-disk ${FAULTY_NODE} ${DISK_DELAY_MS}ms`]],
  },
  away: {
    description: 'measure how a node catches up after downtime or a disk failure',
    options: `--threads 2 --records 200000 ${SMALL_VALUES} --target 500 --versioned`,
    phaseSeconds: 30,
    phaseCount: 7,
    events: [
      [1, `kill ${FAULTY_NODE}`],
      [3, `restart ${FAULTY_NODE}`],
      [4, `wipe ${FAULTY_NODE}`, `restart ${FAULTY_NODE}`],
      // The node restarts after the run, so the reported convergence time is that of a full rebuild.
      [6, `wipe ${FAULTY_NODE}`],
    ],
  },
  ring: {
    description: 'measure latency while nodes join and leave',
    options: '--nodes 3 --threads 2 --records 50000 --target 500 --versioned --max-errors 0%',
    phaseSeconds: 20,
    phaseCount: 9,
    events: [
      [1, 'join d'],
      [2, 'join e'],
      [3, 'join f'],
      [4, 'replace b g'],
      [5, 'leave a,d'],
      [6, 'weight c,e,f,g 2'],
      [7, 'weight c 4'],
    ],
  },
  transfer: {
    description: 'measure the speed of partition transfers in a nearly idle cluster',
    options: `--nodes 2 --threads 2 --replication 1,1,1 --records 800000 ${SMALL_VALUES} --target 1`,
    phaseSeconds: 5,
    phaseCount: 3,
    events: [[1, 'leave a']],
  },
};
