/**
 * `npm run verify -- table-kills`: several processes change the same items of a table, while one of
 * them is repeatedly killed and faults are injected into requests. Exits with status 1 if a change
 * is lost, duplicated or reordered, a read sees a partial transaction, an index misses an item, or
 * a watch reports the wrong changes.
 */
import { enableCompileCache } from 'node:module';
import { Command, Option } from 'commander';
import { Prng } from '../../../lib/core/base/prng.ts';
import { type ServerKind, serverKinds, TableKills } from '../../faults/table/suite.ts';

const options = new Command('npm run verify -- table-kills')
  .description(
    'Kill processes that share a table, disturb their requests, and judge what they find.',
  )
  .option('--changes <count>', 'that have to be acknowledged', Number, 50_000)
  .option('--round <count>', 'changes for each kill', Number, 5000)
  .option('--seed <number>', 'decides when, and what is written', Number, Date.now() % 1e9)
  .option(
    '--light',
    "for long runs: mostly updates, more items, and a client without the SDK's steps",
  )
  .addOption(
    new Option('--server <name>', 'with the table').choices(serverKinds).default('ringlet'),
  )
  .parse()
  .opts<{ changes: number; round: number; seed: number; server: ServerKind; light?: true }>();

// Without a compile cache, each new process would recompile the same source files.
process.env.NODE_COMPILE_CACHE ??= enableCompileCache().directory;

console.log(`seed ${options.seed}, server ${options.server}`);
await using kills = new TableKills(options.server, new Prng(options.seed), options.light);
const totals = new Map<string, number>();
let [changeCount, problemCount] = [0, 0];
for (let round = 0; changeCount < options.changes; round++) {
  const wanted = Math.min(options.round, options.changes - changeCount);
  const { problems, storedCount, counts, judgeMs } = await kills.runRound(wanted);
  changeCount += storedCount;
  problemCount += problems.length;
  for (const [name, count] of counts) totals.set(name, (totals.get(name) ?? 0) + count);
  const megabytes = (process.memoryUsage.rss() / 1e6).toFixed();
  console.log(
    `round ${round}: ${changeCount} changes after ${process.uptime().toFixed()} s, judged in ${judgeMs.toFixed()} ms, ${megabytes} MB,`,
    problems.length === 0 ? 'all is right' : problems.slice(0, 5),
  );
}
for (const [name, count] of [...totals].sort()) console.log(`${String(count).padStart(9)} ${name}`);
console.log(`${changeCount} changes acknowledged, ${problemCount} problems`);
process.exitCode = problemCount === 0 ? 0 : 1;
