/** The YCSB rows of the query benchmark. They run the workloads of `ringlet bench` on any checkout. */
import assert from 'node:assert/strict';
import { resolveWorkload } from '../../lib/benchmarking/plan/ycsb/settings.ts';
import { standardWorkloads } from '../../lib/benchmarking/plan/ycsb/standard-workloads.ts';
import { YcsbTasks } from '../../lib/benchmarking/run/ycsb-tasks.ts';
import type { BenchStore } from '../../lib/benchmarking/targets/store.ts';
import { WriteTracker } from '../../lib/benchmarking/workloads/consistency/write-tracker.ts';
import { CoreWorkload } from '../../lib/benchmarking/workloads/ycsb/core-workload.ts';
import { generateLoad, type Perform } from '../stages/load.ts';
import { CLIENT_COUNT } from '../ycsb/catalog.ts';

export class Ycsb {
  private readonly tasks: YcsbTasks;
  private readonly records: number;

  constructor(workload: 'workloadb' | 'workloade', store: BenchStore, records: number) {
    const properties = new Map(standardWorkloads.get(workload)).set('recordcount', String(records));
    const source = new CoreWorkload(resolveWorkload(properties), 1);
    this.tasks = new YcsbTasks(source, store, new WriteTracker());
    this.records = records;
  }

  load(): Promise<unknown> {
    const { signal } = new AbortController();
    return runConcurrently(this.records, () => this.tasks.nextLoad(signal).run());
  }

  run(count: number): Promise<unknown> {
    return runConcurrently(count, async () => {
      const result = await this.tasks.next().run();
      assert.notEqual(result?.isFound, false, 'A loaded record is missing.');
    });
  }
}

function runConcurrently(count: number, perform: Perform): Promise<unknown> {
  return generateLoad({ first: 0, count, inFlight: CLIENT_COUNT }, perform);
}
