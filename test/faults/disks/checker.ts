/** Checks the output of successive `disk-writer.ts` processes and collects the problems. */
import { WriteLog } from '../../helpers/crash/write-log.ts';
import { type Outcome, SharedLog } from '../lists/list-checker.ts';
import { ItemLog } from './item-log.ts';

export class DiskLedger {
  readonly problems: string[] = [];
  storedCount = 0;
  private readonly lists = new SharedLog();
  private readonly puts = new WriteLog();
  private readonly items = new ItemLog();

  /**
   * Processes one line of output. Returns `false` if the line does not describe a read or write.
   */
  note(line: string): boolean {
    const [word, id, ...rest] = line.split(' ') as [string, string, ...string[]];
    const [first = '', ...others] = rest;
    const { problems, lists, puts, items } = this;
    if (word === 'lists') problems.push(...lists.check(`${id}.`, JSON.parse(first)));
    else if (word === 'set') items.try(id, first);
    else if (word === 'set-end') items.end(id, first as Outcome);
    else if (word === 'item') problems.push(...items.check(id, first));
    else if (word === 'put') puts.try(id, first, others);
    else if (word === 'put-end') puts.end(id, first as 'stored' | 'refused');
    else if (word === 'siblings') problems.push(...puts.check(id, rest));
    else if (word === 'problem') problems.push([id, ...rest].join(' '));
    else if (!lists.note(line)) return false;
    if (word === 'stored' || first === 'stored') this.storedCount++;
    return true;
  }
}
