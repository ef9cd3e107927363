// Plots memory over time as SVG, with one chart for the live heap and one for the resident size.
import { quantities } from "./memory.mjs";

const [width, height, left, top, between] = [900, 260, 60, 30, 70];
const MiB = 1024 * 1024;

/** Renders the `series` of a `MemoryRecord`. */
export function plotSvg(series) {
  const plots = ["live", "resident"].map((quantity, index) => {
    const y = top + index * (height + between);
    return `<g transform="translate(${left},${y})">${plot(series, quantity)}</g>`;
  });
  const total = { width: width + left + 180, height: top + 2 * (height + between) };
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${total.width}" height="${total.height}"`,
    ` font-family="sans-serif" font-size="12"><rect width="100%" height="100%" fill="white"/>`,
    ...plots,
    "</svg>\n",
  ].join("\n");
}

function plot(allSeries, quantity) {
  const has = ([, samples]) => samples.some((sample) => sample[quantity] !== undefined);
  const series = [...allSeries].filter(has);
  const all = series.flatMap(([, samples]) => samples).filter((sample) => sample[quantity]);
  const [lastMs, most] = [
    Math.max(1, ...all.map(({ atMs }) => atMs)),
    Math.max(1, ...all.map((sample) => sample[quantity])) * 1.05,
  ];
  const place = (sample) =>
    `${((sample.atMs / lastMs) * width).toFixed(1)},${(height - (sample[quantity] / most) * height).toFixed(1)}`;
  const lines = series.map(([name, samples], index) => {
    const colour = `hsl(${(index * 360) / series.length},70%,42%)`;
    const points = samples.filter((sample) => sample[quantity]).map(place);
    return [
      `<polyline fill="none" stroke="${colour}" stroke-width="1.5" points="${points.join(" ")}"/>`,
      `<text x="${width + 12}" y="${14 + index * 16}" fill="${colour}">${name}</text>`,
    ].join("");
  });
  const marks = [0, 0.25, 0.5, 0.75, 1].map((part) => {
    const y = height - part * height;
    const label = Math.round((part * most) / MiB);
    return `<path d="M0 ${y}H${width}" stroke="#ddd"/><text x="-8" y="${y + 4}" text-anchor="end">${label}</text>`;
  });
  const title = `${quantities[quantity].name}, MiB, over ${(lastMs / 60_000).toFixed(1)} minutes`;
  return [`<text y="-10">${title}</text>`, ...marks, ...lines].join("\n");
}
