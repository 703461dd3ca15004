// @ts-nocheck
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
  if (ms < 1000) return "under 1 s";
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

/** `5 min ago`, or `in 3 d`. Pages are drawn again too rarely for seconds. */
export function relative(time) {
  const ms = now() - new Date(time);
  if (Math.abs(ms) < 60_000) return ms > -2000 ? "just now" : "in under a minute";
  // Otherwise four hours from a moment ago would be "in 3 h".
  return ms > 0 ? `${duration(ms)} ago` : `in ${duration(-ms * 1.02)}`;
}

/** An actor of the event log: `cli:ann@desk` is `ann@desk`, and Onward's own tasks are `Onward`. */
export function actor(name) {
  if (/^(applier|node):pushes$/.test(name)) return "git push";
  if (/^(applier|raft):/.test(name)) return "Onward";
  return name
    .replace(/^(cli|token):/, "")
    .replace(/^node:/, "node ")
    .replace(/^http:/, "client at ");
}

/** The hour that begins at `start`. */
export function hourOf(start) {
  const end = TIME.format(new Date(start).getTime() + 3_600_000);
  return `${moment(start)} to ${end}`.replaceAll(/(\d\d:\d\d):\d\d/g, "$1");
}

/** The first characters of a text that may be long. */
export const shortened = (text, length = 80) => (text.length > length ? `${text.slice(0, length).toWellFormed()}…` : text);

/** A commit or a digest, as far as people read it. */
export const commit = (id) => id?.replace(/^\w+:/, "").slice(0, 7);

/** The words of a list that a person typed, with commas or blanks. */
export const listed = (text) => text.split(/[\s,]+/).filter(Boolean);

/** The lines of a text that are not empty. */
export const linesOf = (text) =>
  text
    .split("\n")
    .map((line) => line.trim())
    .filter(Boolean);

export const routeText = ({ host, path = "/" }) => host + path.replace(/\/$/, "");
