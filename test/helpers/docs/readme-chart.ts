/**
 * Runs the README's simulated benchmark, and draws its chart: `npx node test/helpers/docs/readme-chart.ts`.
 */
import { execSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { drawChart } from '../../../lib/benchmarking/charts/line-chart.ts';
import { timelineChartOf } from '../../../lib/benchmarking/report/timeline/chart.ts';
import { projectFolder, readText } from '../project/project-files.ts';

const [, flags] = /^npx ringlet (bench --simulated[^`]+) --out /m.exec(readText('README.md'))!;
const command = `"${process.execPath}" lib/cli/main.ts ${flags!.replaceAll('\\\n', '')} --json`;
const { timeline } = JSON.parse(execSync(command, { cwd: projectFolder, encoding: 'utf8' }));
const chart = drawChart(timelineChartOf(timeline, 'Throughput, latency and errors over time'));
fs.writeFileSync(path.join(projectFolder, 'docs/pictures/simulated.svg'), chart);
