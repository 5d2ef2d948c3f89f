/**
 * Runs four processes (`table-writer.ts`) that change the same items of a table while faults are
 * injected into their requests. In each round, at independent random times, one process is killed
 * and replaced, an index is declared, and a watch starts. In every other round, the map archives
 * its tombstones as the maps of a job queue do.
 *
 * Each round has a new server and a new checker, so memory use does not grow with the length of the
 * run.
 */
import { fileURLToPath } from 'node:url';
import type { Prng } from '../../../lib/core/base/prng.ts';
import type { FaultOptions } from '../../../lib/serve/serve.ts';
import { Seen } from '../../helpers/runner/ask-until.ts';
import { startDynalite, startOwnServer } from '../../helpers/table/table-servers.ts';
import { ask, loadWriter, type WriterProcess } from '../supervisor/child.ts';
import { TableLedger } from './checker.ts';

export const serverKinds = ['ringlet', 'dynalite'] as const;
export type ServerKind = (typeof serverKinds)[number];

const childFile = fileURLToPath(new URL('./workload.ts', import.meta.url));

/** The number of writer processes. The last one is killed in each round. */
const PROCESS_COUNT = 4;

/**
 * The faults that Ringlet's server injects. Stale reads affect only a store that fails to request
 * consistent reads.
 */
const faults: FaultOptions = {
  lostAnswers: 0.04,
  conflicts: 0.03,
  throttled: 0.02,
  partialBatches: 0.05,
  staleReads: 0.5,
};

export interface TableRound {
  readonly problems: readonly string[];
  readonly storedCount: number;
  readonly counts: ReadonlyMap<string, number>;
  /** The time that checking the round took. */
  readonly judgeMs: number;
}

export class TableKills implements AsyncDisposable {
  private readonly kind: ServerKind;
  private readonly random: Prng;
  private readonly isLight: boolean;
  /** The round's writers, plus the spare process that will replace the killed one. */
  private readonly alive = new Set<WriterProcess>();
  private readonly problems: string[] = [];
  private ledger = new TableLedger();
  /** The running count of acknowledged changes, with one entry for each acknowledgment. */
  private progress = new Seen<number>();
  private writerCount = 0;
  private roundCount = 0;

  /**
   * @param isLight True for a workload that needs much less CPU time per change. See
   * `table-writer.ts`.
   */
  constructor(kind: ServerKind, random: Prng, isLight = false) {
    this.isLight = isLight;
    this.kind = kind;
    this.random = random;
  }

  private load(): Promise<WriterProcess> {
    const name = `p${this.writerCount++}`;
    const parameters = [name, String(this.random.uint32()), this.kind, String(this.isLight)];
    return loadWriter(childFile, name, parameters, {
      note: (line) => {
        if (line.startsWith('stored ')) this.progress.add(this.ledger.log.storedCount + 1);
        return this.ledger.note(line);
      },
      onProblem: (problem) => this.problems.push(problem),
    });
  }

  private async kill(writer: WriterProcess): Promise<void> {
    this.alive.delete(writer);
    if (writer.process.connected) await writer.kill();
  }

  /** Runs one round until `changeCount` changes are acknowledged. */
  async runRound(changeCount: number): Promise<TableRound> {
    const { random, alive } = this;
    const ledger = new TableLedger();
    this.ledger = ledger;
    this.progress = new Seen();
    const loading = Array.from({ length: PROCESS_COUNT + 1 - alive.size }, () => this.load());
    for (const writer of await Promise.all(loading)) alive.add(writer);
    const seed = random.uint32();
    await using own = this.kind === 'ringlet' ? await startOwnServer({ faults, seed }) : null;
    await using other = own === null ? await startDynalite() : null;
    const writers = await this.write((own ?? other)!.url, changeCount);
    const met = Object.entries(own?.served.faultsMet().counts ?? {});
    for (const [fault, count] of met) ledger.count(fault, count);
    await own?.served.setFaults();
    const answers = await askAll(writers, 'read', 'read');
    if (new Set(answers).size > 1) this.problems.push('not all processes find the same');
    const startMs = performance.now();
    const verdict = ledger.judge(JSON.parse(answers[0]!.slice('read '.length)));
    const { storedCount, unknownCount } = ledger.log;
    ledger.count('changes with an unknown end', unknownCount);
    // The stored responses are cleared, because they would accumulate in a long run.
    for (const { lines } of writers) lines.all.fill('');
    const problems = [...this.problems.splice(0), ...verdict];
    return { problems, storedCount, counts: ledger.counts, judgeMs: performance.now() - startMs };
  }

  /**
   * Runs the writers while the round's events happen. Returns the surviving writers, which are
   * paused.
   */
  private async write(url: string, changeCount: number): Promise<readonly WriterProcess[]> {
    const { random } = this;
    const writers = [...this.alive];
    const newcomer = writers.pop()!;
    const go = `go ${url} ${this.roundCount++ % 2 === 0 ? 'archive' : 'plain'}`;
    let isDeclared = false;
    const replace = async () => {
      await this.kill(writers.pop()!);
      this.ledger.count('kills');
      await ask(newcomer, go, 'going');
      writers.push(newcomer);
      if (isDeclared) await ask(newcomer, 'query', 'querying');
    };
    const declare = async () => {
      await ask(random.pick(writers), 'declare', 'declared');
      await askAll(writers, 'query', 'querying');
      isDeclared = true;
    };
    const watch = () => ask(random.pick(writers.slice(0, -1)), 'watch', 'watching');
    // dynalite has no streams.
    const events = [replace, declare, ...(this.kind === 'ringlet' ? [watch] : [])]
      .map((run) => ({ run, count: random.int(Math.ceil(changeCount / 2)) }))
      .sort((a, b) => a.count - b.count);
    await askAll(writers, go, 'going');
    for (const { run, count } of events) {
      await this.progress.next((storedCount) => storedCount >= count);
      await run();
    }
    await this.progress.next((storedCount) => storedCount >= changeCount);
    await askAll(writers, 'pause', 'paused');
    return writers;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.alive].map((writer) => this.kill(writer)));
  }
}

function askAll(writers: readonly WriterProcess[], command: string, answer: string) {
  return Promise.all(writers.map((writer) => ask(writer, command, answer)));
}
