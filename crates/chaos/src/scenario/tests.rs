use super::*;
use std::{collections::HashSet, path::PathBuf};

fn wanted(text: &str) -> Result<WantedScenario, String> {
    toml::from_str::<File>(text).map(WantedScenario::from).map_err(|error| error.message().to_owned())
}

fn read(text: &str) -> Result<Scenario, String> {
    wanted(text)?.decide(1)
}

fn drawn(names: &str, seed: u64) -> Scenario {
    WantedScenario::default().with_faults(names).and_then(|wanted| wanted.decide(seed)).expect("a scenario")
}

#[test]
fn every_plan_in_cluster_config_can_be_carried_out() {
    let dir = Path::new("../../cluster-config/chaos");
    let entries = std::fs::read_dir(dir).expect("the plans").map(|entry| entry.expect("an entry").path());
    let files: Vec<PathBuf> = entries.filter(|path| path.extension().is_some_and(|e| e == "toml")).collect();
    assert!(files.len() >= 4, "{files:?}");
    for file in files {
        let scenario = WantedScenario::read(&file).and_then(|wanted| wanted.decide(1));
        let scenario = scenario.unwrap_or_else(|error| panic!("{}: {error}", file.display()));
        assert!(!scenario.plan.events.is_empty() || !scenario.combined.is_empty(), "{}", file.display());
    }
}

#[test]
fn all_faults_have_each_phase_once_and_the_same_timed_faults_as_without_phases() {
    let scenario = drawn("all", 7);
    let timed = Wanted { faults: Some(Kind::all().collect()), ..Wanted::default() };
    assert_eq!(Ok(&scenario.plan), timed.decide(7).as_ref());
    let phases: HashSet<Phase> = scenario.combined.iter().map(|one| one.phase).collect();
    assert_eq!((scenario.combined.len(), phases), (4, Phase::all().collect()));
    assert!(scenario.render().contains("during-purge n"), "{}", scenario.render());
}

#[test]
fn seed_decides_the_combinations_and_they_fill_the_duration() {
    assert_eq!(drawn("during-install", 7), drawn("during-install", 7));
    assert_ne!(drawn("during-install", 7).combined, drawn("during-install", 8).combined);
    let all: Vec<Combination> = (1..=10).flat_map(|seed| drawn("during-install", seed).combined).collect();
    assert_eq!(all.len(), 40);
    let mixes: HashSet<_> = all.iter().map(|one| (one.reset, one.kill_after.is_some())).collect();
    assert_eq!(mixes, [(true, false), (false, true), (true, true)].into());
    assert_eq!(all.iter().map(|one| one.node).collect::<HashSet<_>>(), [1, 2, 3].into());
}

#[test]
fn faults_on_the_command_line_replace_the_phases_of_a_file() {
    let file = || wanted("faults = [\"kill\", \"during-purge\"]").expect("a plan");
    let with_flags = |flags: WantedScenario| flags.or(file()).decide(1).expect("a scenario").combined.len();
    assert_eq!(with_flags(WantedScenario::default()), 1);
    assert_eq!(with_flags(WantedScenario::default().with_faults("pause").expect("a fault")), 0);
}

#[test]
fn explicit_combination_is_kept_and_replaces_the_default_faults() {
    let text = "[[combined]]\nkind = \"during-install\"\nnode = 2\ndelay = \"400ms\"\nwith = [\"reset\"]";
    let Scenario { plan, combined, .. } = read(text).expect("a scenario");
    assert_eq!(plan.events, []);
    let names: Vec<String> = combined.iter().map(Combination::to_string).collect();
    assert_eq!(names, ["during-install n2 (slow-disk 400 ms, reset)"]);
}

fn grow(at: &str, shards: u16) -> String {
    format!("[[grow]]\nat = \"{at}\"\nshards = {shards}\n")
}

#[test]
fn plan_begins_with_its_shards_and_aims_at_those_of_its_last_move() {
    let fault = "[[fault]]\nat = \"30s\"\nlasts = \"1s\"\nkind = \"kill-owner\"\nshard = 17";
    let file = wanted(&format!("shards = 3\n{}{}{fault}", grow("5s", 9), grow("20s", 18))).expect("a plan");
    let scenario = WantedScenario::default().or(file).decide(1).expect("a scenario");
    let moves: Vec<u16> = scenario.moves.iter().map(|one| one.shards).collect();
    assert_eq!((scenario.plan.shards, moves), (3, vec![9, 18]));
    assert!(scenario.render().contains("reshard to 18 shards"), "{}", scenario.render());
    assert!(read(fault).expect_err("no move").contains("the shards are 0 to 15"));
}

#[test]
fn invalid_move_is_refused_with_the_fix() {
    let cases = [
        ("shards = 0".to_owned(), "`shards` = 0: between 1 and 1024"),
        (grow("5s", 16), "resharding 1: `shards` = 16: a higher multiple of 16"),
        (grow("5s", 2048), "up to 1024"),
        (grow("5s", 32) + &grow("6s", 48), "resharding 2: `shards` = 48: a higher multiple of 32"),
        (grow("6s", 32) + &grow("5s", 64), "in the order of their times"),
        (grow("60s", 32), "after the run"),
    ];
    for (text, expected) in cases {
        let error = read(&text).expect_err(&text);
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn invalid_combination_is_refused_with_the_fix() {
    let purge = |more: &str| format!("[[combined]]\nkind = \"during-purge\"\n{more}");
    let cases = [
        (purge("node = 4"), "combined fault 1 (during-purge): `node` = 4"),
        (purge("delay = \"1m\""), "`delay`"),
        (purge("with = []"), "`with` takes"),
        (purge("with = [\"pause\"]"), "`with` takes"),
        (purge("at = \"1s\""), "unknown field `at`"),
        ("[[combined]]\nkind = \"kill\"".to_owned(), "`kill` is not a combined fault"),
        (format!("faults = [\"during-join\"]\n{}", purge("")), "leave one of them out"),
        ("faults = [\"during\"]".to_owned(), "cut-link, during-install"),
    ];
    for (text, expected) in cases {
        let error = read(&text).expect_err(&text);
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn overloads_are_drawn_beside_an_unchanged_schedule() {
    let scenario = drawn("kill,overload,pause", 7);
    assert_eq!(scenario.plan, drawn("kill,pause", 7).plan);
    assert_eq!(scenario.overloads.len(), 3);
    assert!(scenario.overloads.iter().all(|one| one.at + one.lasts < scenario.plan.duration), "{scenario:?}");
    assert!(scenario.render().contains("overload n"), "{}", scenario.render());
    assert_eq!(drawn("overload", 7).plan.events, []);
    assert_eq!(drawn("all", 7).overloads, []);
}

#[test]
fn explicit_overload_is_kept_and_an_invalid_one_is_refused_with_the_fix() {
    let table = |more: &str| format!("[[overload]]\nat = \"2s\"\nlasts = \"3s\"\n{more}\n");
    let scenario = read(&table("node = 2")).expect("a scenario");
    assert_eq!(scenario.plan.events, []);
    assert_eq!(scenario.overloads, [Overload { at: Duration::from_secs(2), lasts: Duration::from_secs(3), node: 2 }]);
    let cases = [
        (table("node = 4"), "overload 1: `node` = 4"),
        (table("").replace("3s", "59s"), "after the run"),
        (table("").replace("3s", "0s"), "`lasts`"),
        (table("").repeat(9), "at most 8"),
        (format!("faults = [\"overload\"]\n{}", table("")), "leave one of them out"),
        (table("kind = \"overload\"").replace("[[overload]]", "[[fault]]"), "a table `[[overload]]`"),
    ];
    for (text, expected) in cases {
        let error = read(&text).expect_err(&text);
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn worker_is_killed_by_default_by_all_and_by_name() {
    let kills = |faults: Option<&str>, plan: &str| {
        let flags = WantedScenario::default();
        let flags = faults.map_or(Ok(flags.clone()), |names| flags.with_faults(names))?;
        flags.or(wanted(plan)?).decide(1).map(|scenario| scenario.commands.worker_kills.len())
    };
    let worker = "worker = \"work\"\n";
    for faults in [None, Some("all"), Some("kill-worker")] {
        assert_eq!(kills(faults, worker), Ok(12), "{faults:?}");
    }
    assert_eq!(kills(Some("kill"), worker), Ok(0));
    assert_eq!(kills(Some("all"), ""), Ok(0));
    assert_eq!(kills(None, &format!("{worker}[[fault]]\nat = \"1s\"\nlasts = \"1s\"\nkind = \"kill\"")), Ok(0));
    assert!(kills(Some("kill-worker"), "").is_err_and(|error| error.contains("--worker")));
}

#[test]
fn plan_has_commands_and_kills_of_the_worker_and_flags_override_it() {
    let table = "[[fault]]\nat = \"2s\"\nlasts = \"1s\"\nkind = \"kill-worker\"\n";
    let text = format!("load = \"a\"\nworker = \"b\"\ncheck = \"c\"\n{table}");
    let flags = WantedScenario::default().with_commands(Commands { load: Some("d".into()), ..Commands::default() });
    let scenario = flags.or(wanted(&text).expect("a plan")).decide(1).expect("a scenario");
    assert_eq!(scenario.commands.given().collect::<Vec<_>>(), [("load", "d"), ("worker", "b"), ("check", "c")]);
    assert!(scenario.plan.events.is_empty() && scenario.render().ends_with("2.0 s  for   1.0 s  kill-worker\n"));
    for (text, expected) in [
        (format!("{text}node = 1"), "takes only `at` and `lasts`"),
        (text.replace("2s", "2h"), "after the run"),
        (text.replace("\"a\"", "\" \""), "`load` is empty"),
        (format!("faults = [\"kill-worker\"]\n{text}"), "leave one of them out"),
    ] {
        let error = read(&text).expect_err(&text);
        assert!(error.contains(expected), "{text}: {error}");
    }
}
