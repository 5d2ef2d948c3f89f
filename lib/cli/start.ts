/**
 * `ringlet start`: opens a cluster and a prompt. Commands may also come from a pipe or a file, one per line. With
 * `--json` their results are printed together at the end.
 */
import { fstatSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { shorten } from '../core/base/check.ts';
import { bytes, string } from '../core/base/codecs.ts';
import { messageOf } from '../core/errors.ts';
import { ExitStatus } from '../terminal/exit.ts';
import { type ClusterArguments, clusterLine, clusterOptionsOf } from '../terminal/options.ts';
import { openPage } from '../terminal/page.ts';
import { type Terminal, withCluster } from '../terminal/with-cluster.ts';
import type { EntryPlace, ShellTarget } from './repl/command.ts';
import { LineScreen } from './repl/line-screen.ts';
import { mapEntries } from './repl/map-entries.ts';
import { createShell, type Shell } from './repl/shell.ts';
import { openScript, type Script } from './text/script.ts';

/** The options, as commander parses them. */
export interface StartArguments extends ClusterArguments {
  readonly bucket?: string;
  readonly map?: string;
  /** `true` takes a free port. */
  readonly page?: number | true;
}

/** Maps and buckets of a folder that are named when it is opened. */
const SHOWN_COUNT_MAX = 10;

/** The result of a command, for `--json`. */
interface CommandRecord {
  readonly command: string;
  readonly result?: unknown;
  readonly error?: string;
}

export async function start(given: StartArguments, terminal: Terminal): Promise<ExitStatus> {
  // Check a file before the cluster opens. Do not wait for a pipe: its writer may be waiting for the cluster.
  const isFile = process.stdin.isTTY !== true && fstatSync(process.stdin.fd).isFile();
  const script = isFile ? await openScript() : null;
  // Another program may have the folder open, and go on with it.
  const options = { ...clusterOptionsOf(given), shared: given.data !== undefined };
  return withCluster(options, terminal, async (cluster) => {
    const { output } = terminal;
    // R owners are enough for what the prompt writes. To ask all owners would fail while a node is down.
    const { r } = cluster.config.replication;
    const open = ({ kind, name }: EntryPlace) =>
      kind === 'bucket'
        ? cluster.bucket(name, { codec: string })
        : mapEntries(cluster.map(name, { codec: bytes }));
    const isPrompt = process.stdin.isTTY === true;
    const [maps, buckets] =
      given.data === undefined
        ? [[], []]
        : await Promise.all([cluster.maps({ r }), cluster.buckets({ r })]).catch((error) => {
            // The prompt may be needed to start the nodes that are missing.
            output.remark(
              `Warning: the existing maps and buckets cannot be listed. ${messageOf(error)}`,
            );
            return [[], []];
          });
    const place = firstPlace(given, { maps, buckets }, isPrompt);
    const target: ShellTarget = {
      entries: open(place),
      open,
      get nodeIds() {
        return cluster.nodeIds;
      },
      buckets: () => cluster.buckets({ r }),
      maps: () => cluster.maps({ r }),
      queues: cluster,
      network: cluster.network,
      node: (id) => cluster.node(id),
      plan: () => cluster.plan(),
      ring: () => cluster.ring(),
      transition: () => cluster.transition(),
      stats: () => cluster.stats(),
      verify: () => cluster.verify(),
      repair: () => cluster.repair(),
      trace: (work) => cluster.trace(work),
      backup: (folder) => cluster.backup(folder),
    };
    await using _page = await openPage(given.page, cluster, output);
    const files = given.data === undefined ? 'temporary data directory' : 'data directory';
    const isAsTyped = place.kind === firstPlace(given, { maps, buckets }, true).kind;
    const difference = isAsTyped
      ? ''
      : 'scripts use the bucket "entries" (pass `--map entries` for the map that the interactive REPL uses); ';
    output.say(`${clusterLine(cluster.config)}; ${difference}${files} ${cluster.dataDir}`);
    if (isPrompt) {
      output.say(
        `Using the ${place.kind} "${place.name}". Try \`set tea green\`, then \`get tea\`.`,
      );
      const others = [
        ...maps.map((name) => `map ${name}`),
        ...buckets.map((name) => `bucket ${name}`),
      ]
        .filter((name) => name !== `${place.kind} ${place.name}`)
        .slice(0, SHOWN_COUNT_MAX);
      if (others.length > 0)
        output.say(`This cluster also has: ${others.join(', ')}. Switch with \`use NAME\`.`);
      output.say('Type `help` to list the commands, or `quit` to exit.');
    }
    const records = await readCommands(target, script, terminal);
    output.result({ commands: records });
    const hasFailed = records.some((record) => record.error !== undefined);
    // At a prompt the person has seen the error. In a script it is a failure.
    return hasFailed && !isPrompt ? ExitStatus.Failed : ExitStatus.Ok;
  });
}

/**
 * Chooses what the prompt opens if the options name nothing: whatever is called `entries`. In an empty cluster a person gets
 * a map, and a script a bucket, since scripts may cut the cluster and write to both sides.
 */
function firstPlace(
  { map, bucket }: StartArguments,
  { maps, buckets }: { readonly maps: readonly string[]; readonly buckets: readonly string[] },
  isPrompt: boolean,
): EntryPlace {
  if (map !== undefined) return { kind: 'map', name: map };
  if (bucket !== undefined) return { kind: 'bucket', name: bucket };
  const name = 'entries';
  if (isPrompt) {
    const isBucket = buckets.includes(name) && !maps.includes(name);
    return { kind: isBucket ? 'bucket' : 'map', name };
  }
  return { kind: maps.includes(name) && !buckets.includes(name) ? 'map' : 'bucket', name };
}

/** Runs commands until the input ends or says `quit`. @param script `null`: it is not open yet, or there is a prompt. */
async function readCommands(
  target: ShellTarget,
  script: Script | null,
  terminal: Terminal,
): Promise<CommandRecord[]> {
  const isPrompt = process.stdin.isTTY === true && !terminal.output.isJson;
  if (isPrompt) return readPrompt(target, terminal);
  const { output, signal } = terminal;
  const shell = createShell(target, null);
  const records: CommandRecord[] = [];
  const lines = script ?? (await openScript());
  signal.addEventListener('abort', () => lines.close());
  for await (const { text, problem } of lines.commands) {
    if (text === 'quit' || text === 'exit') break;
    if (problem !== null) output.remark(problem);
    const record =
      problem === null
        ? await runCommand(shell, text, terminal, false)
        : { command: text, error: problem };
    if (output.isJson || record.error !== undefined) records.push(record);
  }
  lines.close();
  return records;
}

/** The same for what a person types. */
async function readPrompt(target: ShellTarget, terminal: Terminal): Promise<CommandRecord[]> {
  const { output, signal } = terminal;
  const completer = (line: string) => shell.complete(line);
  const lines = createInterface({
    input: process.stdin,
    output: process.stdout,
    prompt: 'ringlet> ',
    completer,
  });
  signal.addEventListener('abort', () => lines.close());
  const closing = new AbortController();
  lines.once('close', () => closing.abort());
  const screen = new LineScreen(lines, closing.signal);
  // At a prompt, readline takes Ctrl-C for itself. It ends what is shown, or takes back what is typed; else the cluster closes.
  lines.on('SIGINT', () => {
    if (screen.interrupt()) return;
    if (lines.line !== '') {
      lines.write(null, { ctrl: true, name: 'e' });
      lines.write(null, { ctrl: true, name: 'u' });
      return;
    }
    output.say();
    process.kill(process.pid, 'SIGINT');
  });
  const shell = createShell(target, screen);
  const records: CommandRecord[] = [];
  lines.prompt();
  for await (const line of lines) {
    const command = line.trim();
    if (command === 'quit' || command === 'exit') break;
    if (command !== '' && !command.startsWith('#')) {
      const record = await runCommand(shell, command, terminal, true);
      if (record.error !== undefined) records.push(record);
    }
    // Ctrl-D may have come while the command ran.
    if (!closing.signal.aborted) lines.prompt();
  }
  lines.close();
  return records;
}

async function runCommand(
  shell: Shell,
  command: string,
  { output, signal }: Terminal,
  isPrompt: boolean,
): Promise<CommandRecord> {
  try {
    const { text, ...outcome } = await shell.execute(command);
    for (const line of text) output.say(line);
    return { command, ...outcome };
  } catch (error) {
    const message = messageOf(error);
    // At a prompt the command stands right above its error. After Ctrl-C it fails only because the cluster closes.
    if (!signal.aborted) output.remark(isPrompt ? message : `${shorten(command)}: ${message}`);
    return { command, error: message };
  }
}
