/**
 * `ringlet start`: opens a cluster and runs the REPL. Commands can also come from a pipe or a file,
 * one per line. With `--json`, their results are printed together at the end.
 */
import { fileURLToPath } from 'node:url';
import { listingQuorum } from '../core/config/replication.ts';
import { messageOf } from '../core/errors.ts';
import { recordRequests } from '../local-cluster/history/explain-key.ts';
import { replTargetOf } from '../local-cluster/repl/cluster-target.ts';
import type { CollectionRef } from '../local-cluster/repl/command.ts';
import { runSession } from '../local-cluster/repl/session.ts';
import { commandCheck, DEFAULT_NAME } from '../local-cluster/repl/suspicious-commands.ts';
import { openPage } from '../local-cluster/servers/open-page.ts';
import {
  openServers,
  type ServerArguments,
  serverOptionsOf,
} from '../local-cluster/servers/open-servers.ts';
import type { ExitStatus } from '../terminal/exit.ts';
import { remarkOnLastRun } from '../terminal/last-run.ts';
import { type ClusterArguments, clusterLine, clusterOptionsOf } from '../terminal/options.ts';
import { type Terminal, withCluster } from '../terminal/with-cluster.ts';

/** The options of `ringlet start`, as parsed by Commander. */
export interface StartArguments extends ClusterArguments, ServerArguments {
  readonly background?: boolean;
  readonly history?: boolean;
  readonly bucket?: string;
  readonly map?: string;
  /** The port of the web UI, or `true` for any free port. */
  readonly page?: number | true;
}

/** The maximum number of existing maps and buckets that the REPL lists at startup. */
const SHOWN_COUNT_MAX = 10;

export async function start(given: StartArguments, terminal: Terminal): Promise<ExitStatus> {
  if (given.background === true) {
    const { startInBackground } = await import('../local-cluster/daemon/launch.ts');
    const main = fileURLToPath(new URL('./main.ts', import.meta.url));
    return startInBackground(main, given, terminal);
  }
  // The data directory is opened in shared mode, so that the REPL and an application can use it at
  // the same time.
  const options = {
    ...clusterOptionsOf(given),
    ...(await serverOptionsOf(given)),
    shared: given.data !== undefined,
  };
  return withCluster(options, terminal, async (cluster) => {
    const { output } = terminal;
    remarkOnLastRun(cluster, options, output);
    // A quorum of R is used for the lists, because reading all replicas fails while a node is down.
    const r = listingQuorum(cluster);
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
    const collection = initialCollection(given, { maps, buckets });
    const target = replTargetOf(cluster, collection);
    const isDefault = !isInteractive && given.map === undefined && given.data !== undefined;
    target.checkCommand = commandCheck(cluster, collection, isDefault);
    await using _recording = given.history === false ? null : await recordRequests(cluster);
    await using server = await openServers(given, cluster, output);
    await using _page = await openPage(given, cluster, output, server);
    const files = given.data === undefined ? 'temporary data directory' : 'data directory';
    const isImplicitBucket = collection.kind === 'bucket' && given.bucket === undefined;
    const choice = isImplicitBucket
      ? `commands use the existing bucket "${collection.name}"; `
      : '';
    output.say(`${clusterLine(cluster.config)}; ${choice}${files} ${cluster.dataDir}`);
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
    // Without `await`, the servers and the web UI would close before the session ends.
    return await runSession(target, null, terminal);
  });
}

/**
 * Chooses the map or bucket that the REPL starts with. Without an option, it is the map `entries`,
 * unless only a bucket has that name.
 */
function initialCollection(
  { map, bucket }: StartArguments,
  { maps, buckets }: { readonly maps: readonly string[]; readonly buckets: readonly string[] },
): CollectionRef {
  if (map !== undefined) return { kind: 'map', name: map };
  if (bucket !== undefined) return { kind: 'bucket', name: bucket };
  const name = DEFAULT_NAME;
  return { kind: buckets.includes(name) && !maps.includes(name) ? 'bucket' : 'map', name };
}
