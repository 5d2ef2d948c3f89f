/**
 * `ringlet start`: opens a cluster and runs the REPL. Commands can also come from a pipe or a file,
 * one per line. With `--json`, their results are printed together at the end.
 */
import { fstatSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { shorten } from '../core/base/check.ts';
import { adviceOf, isRingletError, messageOf } from '../core/errors.ts';
import { ExitStatus } from '../terminal/exit.ts';
import { type ClusterArguments, clusterLine, clusterOptionsOf } from '../terminal/options.ts';
import { openPage } from '../terminal/page.ts';
import { type Terminal, withCluster } from '../terminal/with-cluster.ts';
import { replTargetOf } from './repl/cluster-target.ts';
import type { CollectionRef, ReplTarget } from './repl/command.ts';
import { LineScreen } from './repl/line-screen.ts';
import { createRepl, type Repl } from './repl/repl.ts';
import { openServers, type ServerArguments, serverOptionsOf } from './start-servers.ts';
import { openScript, type Script } from './text/script.ts';

/** The options of `ringlet start`, as parsed by Commander. */
export interface StartArguments extends ClusterArguments, ServerArguments {
  readonly bucket?: string;
  readonly map?: string;
  /** The port of the web UI, or `true` for any free port. */
  readonly page?: number | true;
}

/** The maximum number of existing maps and buckets that the REPL lists at startup. */
const SHOWN_COUNT_MAX = 10;

/** Replaces the library's advice after a timeout, which names calls that the REPL does not have. */
const TIMEOUT_ADVICE = 'Type `status` to see the nodes that are down and the network faults.';

/** The result of one REPL command, as `--json` prints it. */
interface CommandRecord {
  readonly command: string;
  readonly result?: unknown;
  readonly error?: string;
}

export async function start(given: StartArguments, terminal: Terminal): Promise<ExitStatus> {
  // If stdin is a file, it is checked before the cluster opens. A pipe is read only afterwards,
  // because the process that writes to it may be waiting for the cluster to open.
  const isFile = process.stdin.isTTY !== true && fstatSync(process.stdin.fd).isFile();
  const script = isFile ? await openScript() : null;
  // The data directory is opened in shared mode, so that the REPL and an application can use it at
  // the same time.
  const options = {
    ...clusterOptionsOf(given),
    ...(await serverOptionsOf(given)),
    shared: given.data !== undefined,
  };
  return withCluster(options, terminal, async (cluster) => {
    const { output } = terminal;
    // A quorum of R is used for the lists, because reading all replicas fails while a node is down.
    const { r } = cluster.config.replication;
    const isInteractive = process.stdin.isTTY === true;
    const [maps, buckets] =
      given.data === undefined
        ? [[], []]
        : await Promise.all([cluster.maps({ r }), cluster.buckets({ r })]).catch((error) => {
            // A failure to list the maps and buckets is only a warning, because the user may need
            // the REPL to restart the nodes that are down.
            output.remark(
              `Warning: the existing maps and buckets cannot be listed. ${messageOf(error)}`,
            );
            return [[], []];
          });
    const collection = initialCollection(given, { maps, buckets }, isInteractive);
    const target = replTargetOf(cluster, collection);
    await using server = await openServers(given, cluster, output);
    await using _page = await openPage(given.page, cluster, output, server);
    const files = given.data === undefined ? 'temporary data directory' : 'data directory';
    const isAsTyped = collection.kind === initialCollection(given, { maps, buckets }, true).kind;
    const difference = isAsTyped
      ? ''
      : 'scripts use the bucket "entries" (pass `--map entries` for the map that the interactive REPL uses); ';
    output.say(`${clusterLine(cluster.config)}; ${difference}${files} ${cluster.dataDir}`);
    if (isInteractive) {
      output.say(
        `Using the ${collection.kind} "${collection.name}". Try \`set tea green\`, then \`get tea\`.`,
      );
      const others = [
        ...maps.map((name) => `map ${name}`),
        ...buckets.map((name) => `bucket ${name}`),
      ]
        .filter((name) => name !== `${collection.kind} ${collection.name}`)
        .slice(0, SHOWN_COUNT_MAX);
      if (others.length > 0)
        output.say(`This cluster also has: ${others.join(', ')}. Switch with \`use NAME\`.`);
      output.say('Type `help` to list the commands, or `quit` to exit.');
    }
    const records = await readCommands(target, script, terminal);
    output.result({ commands: records });
    const hasFailed = records.some((record) => record.error !== undefined);
    // A failed command makes a script fail. An interactive user has already seen the error, so the
    // session succeeds.
    return hasFailed && !isInteractive ? ExitStatus.Failed : ExitStatus.Ok;
  });
}

/**
 * Chooses the map or bucket that the REPL starts with. Without an option, it is whichever one is
 * named `entries`. If neither or both exist, an interactive user gets the map and a script gets the
 * bucket, because scripts may partition the network and write to both sides.
 */
function initialCollection(
  { map, bucket }: StartArguments,
  { maps, buckets }: { readonly maps: readonly string[]; readonly buckets: readonly string[] },
  isInteractive: boolean,
): CollectionRef {
  if (map !== undefined) return { kind: 'map', name: map };
  if (bucket !== undefined) return { kind: 'bucket', name: bucket };
  const name = 'entries';
  if (isInteractive) {
    const isBucket = buckets.includes(name) && !maps.includes(name);
    return { kind: isBucket ? 'bucket' : 'map', name };
  }
  return { kind: maps.includes(name) && !buckets.includes(name) ? 'map' : 'bucket', name };
}

/**
 * Runs commands until the input ends or contains `quit`.
 * @param script The open script, or `null` if stdin is a terminal or has not been opened yet.
 */
async function readCommands(
  target: ReplTarget,
  script: Script | null,
  terminal: Terminal,
): Promise<CommandRecord[]> {
  const isInteractive = process.stdin.isTTY === true && !terminal.output.isJson;
  if (isInteractive) return readInteractively(target, terminal);
  const { output, signal } = terminal;
  const repl = createRepl(target, null);
  const records: CommandRecord[] = [];
  const lines = script ?? (await openScript());
  signal.addEventListener('abort', () => lines.close());
  for await (const { text, problem } of lines.commands) {
    if (text === 'quit' || text === 'exit') break;
    if (problem !== null) output.remark(problem);
    const record =
      problem === null
        ? await runCommand(repl, text, terminal, false)
        : { command: text, error: problem };
    if (output.isJson || record.error !== undefined) records.push(record);
  }
  lines.close();
  return records;
}

/** Runs the commands that a user types in a terminal, with line editing and tab completion. */
async function readInteractively(target: ReplTarget, terminal: Terminal): Promise<CommandRecord[]> {
  const { output, signal } = terminal;
  const completer = (line: string) => repl.complete(line);
  const lines = createInterface({
    input: process.stdin,
    output: process.stdout,
    completer,
  });
  signal.addEventListener('abort', () => lines.close());
  const closing = new AbortController();
  lines.once('close', () => closing.abort());
  const screen = new LineScreen(lines, closing.signal);
  // Readline intercepts Ctrl-C. It stops the live view if one is active, or else clears the typed
  // line. On an empty line, it closes the cluster.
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
  const repl = createRepl(target, screen);
  const records: CommandRecord[] = [];
  const prompt = (): void => {
    lines.setPrompt(repl.prompt);
    lines.prompt();
  };
  prompt();
  for await (const line of lines) {
    const command = line.trim();
    if (command === 'quit' || command === 'exit') break;
    if (command !== '' && !command.startsWith('#')) {
      const record = await runCommand(repl, command, terminal, true);
      if (record.error !== undefined) records.push(record);
    }
    // The user may have closed the input with Ctrl-D while the command was running.
    if (!closing.signal.aborted) prompt();
  }
  lines.close();
  return records;
}

async function runCommand(
  repl: Repl,
  command: string,
  { output, signal }: Terminal,
  isInteractive: boolean,
): Promise<CommandRecord> {
  try {
    const { text, ...outcome } = await repl.execute(command);
    for (const line of text) output.say(line);
    return { command, ...outcome };
  } catch (error) {
    const advice = isRingletError(error, 'RINGLET_TIMEOUT') ? adviceOf(error) : undefined;
    const text = messageOf(error);
    const message = advice === undefined ? text : text.replace(advice, TIMEOUT_ADVICE);
    // A script's error names its command, which an interactive user can already see. After Ctrl-C,
    // errors only result from the shutdown and are not printed.
    if (!signal.aborted) output.remark(isInteractive ? message : `${shorten(command)}: ${message}`);
    return { command, error: message };
  }
}
