// Numbers and times as the console says them.

import { now } from "./api.js";

const NUMBER = new Intl.NumberFormat("en");
const CLOCK = { hour: "2-digit", minute: "2-digit", second: "2-digit" };
const TIME = new Intl.DateTimeFormat("en-GB", CLOCK);
const DAY = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short", ...CLOCK });
const YEAR = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short", year: "numeric" });

export const number = (value) => NUMBER.format(value);

export const count = (value, noun, nouns = `${noun}s`) => `${number(value)} ${value === 1 ? noun : nouns}`;

/** `state_changed` as words. */
export const words = (name) => name.replaceAll("_", " ");

export const sum = (values) => values.reduce((all, value) => all + value, 0);

export function size(bytes) {
  const step = Math.min(4, Math.floor(Math.log2(bytes || 1) / 10));
  const value = bytes / 1024 ** step;
  return `${value.toFixed(step && value < 10 ? 1 : 0)} ${["B", "KiB", "MiB", "GiB", "TiB"][step]}`;
}

export function duration(ms) {
  const units = [
    [86_400_000, "d"],
    [3_600_000, "h"],
    [60_000, "min"],
  ];
  const [length, unit] = units.find(([length]) => ms >= length) ?? [1000, "s"];
  return `${Math.max(0, Math.floor(ms / length))} ${unit}`;
}

/** A moment in the browser's time zone, with as much of its date as tells it from today. */
export function moment(time) {
  const [then, today] = [new Date(time), new Date(now())];
  if (then.toDateString() === today.toDateString()) return TIME.format(then);
  return Math.abs(then - today) < 300 * 86_400_000 ? DAY.format(then) : YEAR.format(then);
}

/** The hour that begins at `start`. */
export function hourOf(start) {
  const end = TIME.format(new Date(start).getTime() + 3_600_000);
  return `${moment(start)} to ${end}`.replaceAll(/(\d\d:\d\d):\d\d/g, "$1");
}

/** The first characters of a text that may be long. */
export const shortened = (text, length = 80) => (text.length > length ? `${text.slice(0, length).toWellFormed()}…` : text);

/** A commit or a digest, as far as people read it. */
export const commit = (id) => id?.replace(/^\w+:/, "").slice(0, 8);

/** The words of a list that a person typed, with commas or blanks. */
export const listed = (text) => text.split(/[\s,]+/).filter(Boolean);

/** The lines of a text that are not empty. */
export const linesOf = (text) =>
  text
    .split("\n")
    .map((line) => line.trim())
    .filter(Boolean);
