/** The REPL's `chaos` command, which injects random faults for a while. */
import { setTimeout as sleep } from 'node:timers/promises';
import { applyFault } from '../../faults/apply-fault.ts';
import { CHAOS_SECONDS, drawChaos, parseChaos } from '../../faults/chaos.ts';
import { Player } from '../../faults/player.ts';
import { topologyOf } from '../../faults/topology.ts';
import type { ReplCommand, ReplTarget, Screen } from './command.ts';

/** The live view shows this many of the latest events. */
const SHOWN_COUNT = 10;

/** @param interrupt Ends the faults early when the session ends. */
export function chaosCommand(
  target: ReplTarget,
  screen: Screen | null,
  interrupt: AbortSignal,
): ReplCommand {
  return {
    usage: '[OPTIONS]',
    about: `inject random faults for ${CHAOS_SECONDS}s, or as in \`chaos kill,partition for 10s seed 7\`; the faults are kill, freeze, slow-disk, stall, partition and link, and only if named, wipe and corrupt`,
    async run(text = '') {
      const request = parseChaos(text);
      const { config, nodeIds } = target;
      const reserved = nodeIds.filter((id) => !target.node(id).isUp);
      const isNetworkReserved = (await target.network.faults()).length > 0;
      const events = drawChaos(request, {
        config,
        topology: topologyOf(target),
        reserved,
        isNetworkReserved,
      });
      const player = new Player(events);
      const stop = new AbortController();
      const signal = AbortSignal.any([interrupt, stop.signal]);
      const startMs = performance.now();
      const playing = player
        .play({
          nowSeconds: () => (performance.now() - startMs) / 1000,
          hasEnded: () => signal.aborted,
          sleep: (seconds) => sleep(1000 * seconds, undefined, { signal }).catch(() => {}),
          execute: ({ fault }) => applyFault(fault, target),
        })
        .finally(() => stop.abort());
      const played = () => player.reports.filter(({ startedSeconds }) => startedSeconds !== null);
      const lines = () =>
        played().map(
          ({ atSeconds, command, error }) =>
            `${atSeconds}s ${command}${error === null ? '' : ` # failed: ${error}`}`,
        );
      const title = `injecting faults for ${request.seconds ?? CHAOS_SECONDS} s; press Enter or Ctrl-C to stop`;
      if (screen !== null) {
        while (!signal.aborted && (await screen.show([...lines().slice(-SHOWN_COUNT), title])));
        screen.clear();
        stop.abort();
      }
      await playing;
      const begun = events.slice(0, played().length);
      const undos = events
        .slice(begun.length)
        .filter(({ undoes }) => undoes && begun.includes(undoes));
      for (const { fault } of undos) await applyFault(fault, target);
      const seed = request.seed ?? config.seed;
      const error = played().find((report) => report.error !== null)?.error;
      return {
        text: [
          ...lines(),
          `# These faults were drawn from seed ${seed}, and have all been removed.`,
        ],
        result: { seed, events: played() },
        ...(error && { error }),
      };
    },
  };
}
