/**
 * Disk faults: one process writes to maps and a bucket while one disk at a time fails. No
 * acknowledged write may be lost, and no map read may be stale.
 */
import { WriteLog } from '../../helpers/crash/write-log.ts';
import { ListChecker } from '../lists/list-checker.ts';
import type { Outcome } from '../supervisor/ack-log.ts';
import type { Suite } from '../supervisor/suite.ts';
import { DiskFaults } from './disk-faults.ts';
import { ItemLog } from './item-log.ts';
import { type DiskOptions, diskSchedule } from './schedule.ts';

export const suite: Suite<DiskOptions> = {
  ...diskSchedule,
  workload: new URL('./workload.ts', import.meta.url),
  setUp(run, options, index) {
    const { report } = run;
    const [lists, puts, items] = [new ListChecker(), new WriteLog(), new ItemLog()];
    const disks = new DiskFaults(run, options, index, {
      processCount: 1,
      beforeFault: ['change'],
      duringFault: (round) => ['items', `read r${round}`, 'change'],
      afterFault: ['items'],
    });
    const readBack = (rounds: readonly number[]) =>
      disks.ask('pause', 'items', ...rounds.flatMap((at) => [`read r${at}`, `bucket r${at}`]));
    return {
      faults: disks.faults,
      checker: {
        onEntry({ text }) {
          const [word, id = '', ...rest] = text.split(' ');
          const [first = '', ...others] = rest;
          if (word === 'lists') report.fail(lists.check(`${id}.`, JSON.parse(first)));
          else if (word === 'set') items.try(id, first);
          else if (word === 'set-end') items.end(id, first as Outcome);
          else if (word === 'item') report.fail(items.check(id, first));
          else if (word === 'put') puts.try(id, first, others);
          else if (word === 'put-end') puts.end(id, first as 'stored' | 'refused');
          else if (word === 'siblings') report.fail(puts.check(id, rest));
          else lists.note(text);
        },
        afterRound: (round) => readBack([round]),
        afterLastRound: (rounds) => readBack(rounds).then(() => disks.stop('close')),
      },
    };
  },
};
