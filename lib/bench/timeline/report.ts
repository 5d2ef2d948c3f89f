/** Draws the HTML report of a timeline. */

import { markup } from '../../charts/markup.ts';
import type { ClusterConfig } from '../../index.ts';
import { summaryHead, summaryRow } from '../../terminal/latencies.ts';
import { replicationText } from '../../terminal/options.ts';
import { plural } from '../../terminal/output.ts';
import { type BenchPlan, describeClients, describeLength, quorumsOf } from '../plan.ts';
import { reproducingCommand } from '../report/command.ts';
import { drawPage, drawTables } from '../report/page.ts';
import type { PhaseReport } from '../run/phase.ts';
import { drawTimelineChart } from './chart.ts';
import type { EventReport } from './player.ts';
import { outcomesOf, SERIES_HEAD, seriesRow, type TimelineResults } from './results.ts';

export interface TimelineReport {
  readonly plan: BenchPlan;
  readonly config: ClusterConfig;
  readonly run: PhaseReport;
  readonly results: TimelineResults;
  readonly problems: readonly string[];
}

export function drawTimelineReport(report: TimelineReport): string {
  const { plan, config, run, results, problems } = report;
  const { series, events } = results;
  const totals = [
    summaryHead('operation'),
    ...Object.entries(run.byOperation).map(([kind, each]) => summaryRow(kind.toLowerCase(), each)),
    summaryRow('total', run),
  ];
  const isMerged = series.some(({ atSeconds }, index) => atSeconds !== index);
  const seriesTitle = isMerged ? 'Intervals, with the latencies of their worst second' : 'Seconds';
  return drawPage({
    plan,
    config,
    headline: headlineOf(report),
    problems,
    sections: [
      markup`<figure class="wide">${drawTimelineChart(results, 'Throughput, latency and errors over time')}</figure>`,
      markup`<section class="wide">
<h2>After the run</h2>
<dl>
${outcomesOf(results).map(([name, text]) => markup`<div><dt>${name}</dt><dd>${text}</dd></div>\n`)}</dl>
</section>`,
      drawTables('Totals', [totals]),
      drawTables('Events', [
        [['command', 'scheduled', 'started', 'took'], ...events.map(eventRow)],
      ]),
      markup`<details class="wide"><summary>Show the chart as a table</summary>
${drawTables(seriesTitle, [[SERIES_HEAD, ...series.map((point) => seriesRow(point, results))]])}
</details>`,
    ],
    conditions: [
      ['Run', describeLength(plan)],
      ['Clients', describeClients(plan)],
      ['Replication', replicationText(quorumsOf(plan, config.replication))],
    ],
    command: reproducingCommand(
      plan,
      config,
      events.flatMap(({ atSeconds, command }) => ['--at', `${atSeconds}s ${command}`]),
    ),
  });
}

function headlineOf({ run, results: { loss } }: TimelineReport): string {
  const failed = plural(run.errors, 'failed operation');
  if (loss === null) return `Lost writes not checked, ${failed}`;
  if (loss.lostWrites === 0) return `No acknowledged writes lost, ${failed}`;
  return `${plural(loss.lostWrites, 'acknowledged write')} lost, ${failed}`;
}

function eventRow(event: EventReport): string[] {
  const { command, atSeconds, startedSeconds: start, finishedSeconds: end, error } = event;
  return [
    error === null ? command : `${command} (failed)`,
    `${atSeconds} s`,
    start === null ? 'never' : `${start.toFixed(2)} s`,
    start === null || end === null ? '-' : `${Math.round((end - start) * 1000)} ms`,
  ];
}
