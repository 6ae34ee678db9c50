use super::*;
use crate::catalog::{Placement, strangers::check_seeds};
use futures::future::BoxFuture;
use quorate_net::transport::{Class, Error, Introduced, LinkView, Peer};

/// The simulated seeds by address: the answers to a hello and to a join, and the owner of the certificate.
struct Seeds(BTreeMap<String, (Welcome, Welcome, Counterpart)>);

impl Transport for Seeds {
    fn introduce(&self, address: String, request: Bytes, _: Duration) -> BoxFuture<'static, Introduced> {
        let found = self.0.get(&address).cloned();
        Box::pin(async move {
            let (hello, join, by) = found.ok_or("nobody listens there")?;
            let question = wire::decode("introduction", &request).map_err(|error| error.to_string())?;
            let answer = if matches!(question, Introduction::Hello(_)) { hello } else { join };
            let answer = wire::encode("introduction", &answer).map_err(|error| error.to_string())?;
            Ok((answer.into(), by))
        })
    }

    fn request(&self, to: NodeId, _: Class, _: Bytes, _: Duration) -> BoxFuture<'static, Result<Bytes, Error>> {
        Box::pin(async move { Err(Error::NotConnected(to)) })
    }

    fn set_peers(&self, _: NodeId, _: Vec<Peer>) {}

    fn links(&self) -> tokio::sync::watch::Receiver<LinkView> {
        tokio::sync::watch::channel(LinkView::new()).1
    }

    fn close(&self, _: Duration) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }
}

fn named(name: &str) -> Counterpart {
    Counterpart::Named([name.to_owned()].into())
}

fn hello(name: &str, cluster: Option<ClusterId>) -> Hello {
    Hello {
        name: name.into(),
        instance: InstanceId(name.bytes().map(u128::from).sum()),
        seeds: ["a".into(), "b".into()].into(),
        cluster,
        address: name.into(),
        http: String::new(),
        zone: None,
    }
}

fn view(members: &[&str]) -> View {
    let members: Vec<Member> = (1..).zip(members).map(|(node, name)| hello(name, None).member(NodeId(node))).collect();
    View::founded(Founding {
        cluster: ClusterId(7),
        shards: 1,
        replication_factor: 1,
        members,
        placements: Vec::<Placement>::new(),
    })
}

/// The result of one round of a new node `b` with a seed `a` that has this certificate.
async fn round(hello_back: Hello, joined: Welcome, by: Counterpart) -> Round {
    let seeds = Seeds([("a".to_owned(), (Welcome::Hello(hello_back), joined, by))].into());
    new_node(hello("b", None), Arc::new(seeds)).round().await
}

fn new_node(hello: Hello, transport: Arc<dyn Transport>) -> Bootstrap {
    let (callers, founds_from) = (Arc::default(), Instant::now());
    Bootstrap { hello, shards: 1, replication_factor: 1, replace: false, callers, founds_from, transport }
}

/// Nodes that answer with these hellos, and answer a join with "busy".
fn nodes(hellos: impl IntoIterator<Item = Hello>) -> Arc<dyn Transport> {
    let node = |hello: Hello| {
        (hello.address.clone(), (Welcome::Hello(hello), Welcome::NotYet("busy".into()), Counterpart::Anyone))
    };
    Arc::new(Seeds(hellos.into_iter().map(node).collect()))
}

fn with_seeds(name: &str, cluster: Option<u128>, seeds: &[&str]) -> Hello {
    Hello { seeds: seeds.iter().map(ToString::to_string).collect(), ..hello(name, cluster.map(ClusterId)) }
}

async fn reason_to_wait(node: &Bootstrap) -> String {
    let Round::Waiting(why) = node.round().await else { panic!("the node does not wait") };
    why
}

#[tokio::test]
async fn a_seed_is_who_its_certificate_says_or_it_is_as_if_it_were_silent() {
    let joined = Welcome::NotYet("busy".into());
    let Round::Waiting(why) = round(hello("a", None), joined.clone(), named("z")).await else { panic!("believed") };
    assert_eq!(why, "no answer from a (the certificate is for z, not for a)");
    for by in [named("a"), Counterpart::Anyone] {
        let Round::Waiting(why) = round(hello("a", None), joined.clone(), by).await else { panic!("founded") };
        assert_eq!(why, "a founds the cluster");
    }
}

#[tokio::test]
async fn a_node_is_let_in_by_members_only() {
    let let_in = |members: &[&str]| Welcome::Joined { node: NodeId(3), view: view(members) };
    let there = || hello("a", Some(ClusterId(7)));
    let Round::Waiting(why) = round(there(), let_in(&["c"]), named("a")).await else { panic!("let in") };
    assert!(why.contains("not a member of the cluster"), "{why}");
    assert!(matches!(round(there(), let_in(&["a", "c"]), named("a")).await, Round::Member(_)));
    assert!(matches!(round(there(), let_in(&["c"]), Counterpart::Anyone).await, Round::Member(_)));
}

#[tokio::test]
async fn node_with_replace_never_founds_a_cluster() {
    let mut node = new_node(with_seeds("a", None, &["a"]), nodes([]));
    assert!(matches!(node.round().await, Round::Member(_)));
    node.replace = true;
    assert!(reason_to_wait(&node).await.contains("start without --replace"));
}

#[tokio::test]
async fn call_of_a_member_with_the_same_seeds_prevents_founding() {
    let node = new_node(with_seeds("a", None, &["a"]), nodes([]));
    node.callers.note(&with_seeds("b", None, &["a"]), &node.hello, false);
    node.callers.note(&with_seeds("c", Some(7), &["a", "c"]), &node.hello, false);
    assert!(matches!(node.round().await, Round::Member(_)), "a new node and a stranger have called");
    node.callers.note(&with_seeds("d", Some(7), &["a"]), &node.hello, false);
    assert!(reason_to_wait(&node).await.starts_with("d at d has called"), "although d does not answer");
}

#[test]
fn number_of_callers_is_limited() {
    let (callers, mine) = (Callers::default(), hello("a", None));
    (0..100).for_each(|i| callers.note(&hello(&format!("n{i}"), Some(ClusterId(7))), &mine, false));
    assert_eq!(callers.addresses().len(), 16);
}

#[tokio::test]
async fn new_node_does_not_join_a_stranger_among_its_seeds() {
    let seeds = ["a", "b", "c"];
    let stranger = with_seeds("a", Some(1), &["a"]);
    let member = |name: &str, seeds: &[&str]| with_seeds(name, Some(7), seeds);
    for (members, expected) in [
        (vec![member("b", &seeds)], "b: busy"),
        (vec![member("b", &["b"]), member("c", &["b"])], "b: busy"),
        (vec![member("b", &["b"])], "list only nodes of one cluster"),
    ] {
        let node = new_node(with_seeds("d", None, &seeds), nodes(members.into_iter().chain([stranger.clone()])));
        let why = reason_to_wait(&node).await;
        assert!(why.contains(expected), "{why}");
    }
}

#[tokio::test]
async fn directory_is_refused_only_if_all_other_seeds_are_strangers_at_unknown_addresses() {
    let cases: [(&[&str], &[&str], bool); 6] = [
        (&["a"], &["b", "c"], true),
        (&["a", "b"], &["b", "c"], true),
        (&["a", "b"], &["a", "b"], false),
        (&["a", "silent"], &["b", "c"], false),
        (&["a", "c"], &["b", "c"], false),
        (&["b"], &["b"], false),
    ];
    for (seeds, members, is_refused) in cases {
        let transport = nodes([hello("a", Some(ClusterId(9))), hello("c", Some(ClusterId(7)))]);
        let checked = check_seeds(&transport, &with_seeds("b", Some(7), seeds), &view(members)).await;
        assert_eq!(checked.is_err(), is_refused, "seeds {seeds:?}, members {members:?}");
    }
}
