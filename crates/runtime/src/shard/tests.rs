//! Requests and responses keep the bytes that docs/internals/protocol.md gives them.

use super::*;
use crate::{
    request::Unavailable,
    resharding::shard::{Finish, MoveAnswer},
    routing::{
        Refusal,
        request::{decode_response, encode_request, encode_response},
    },
};
use effects::{Changed, ResolveLetter};

#[test]
fn every_request_of_the_protocol_has_one_handler_and_its_response() {
    let mut tags: Vec<(Vec<u8>, Vec<u8>)> = Vec::new();
    for Handler { tags: of, .. } in HANDLERS {
        let first_variant = (of.first_variant > 0).then_some(of.first_variant);
        tags.push((of.request.to_vec(), of.response.iter().copied().chain(first_variant).collect()));
    }
    tags.sort();
    let shown: Vec<_> = tags.iter().map(|(request, response)| format!("{request:?}{response:?}")).collect();
    let expected = "[0][0] [1][1] [2][2] [3][3] [4][8] [5][9] [6][10] [7][3] [8][11] [9][13] [10][10] \
        [11, 0][15, 0] [11, 1][15, 1] [11, 2][15, 2] [11, 3][15, 3] [12][] [13][16] [14][17] \
        [15, 0][18, 0] [15, 1][18, 1] [15, 2][18, 1] [16][19] [17][20] [18][11] [20][10] \
        [21, 0][11] [21, 1][22, 0] [21, 2][22, 1] [21, 3][22, 2] \
        [22, 0][23, 0] [22, 1][23, 1] [22, 2][23, 2] [23][] [24][24]";
    assert_eq!(shown.join(" "), expected);
}

#[test]
fn request_is_its_group_its_tag_and_its_fields() {
    let finish = encode_request(GroupId(1025), &Finish { layout: 2, attempt: 7 }).unwrap();
    assert_eq!(finish.as_ref(), [251, 1, 4, 15, 1, 2, 7]);
    let call = CallService { name: "s".into(), request: Bytes::from_static(&[9]) };
    assert_eq!(encode_request(GroupId(3), &call).unwrap().as_ref(), [3, 8, 1, b's', 1, 9]);
}

#[test]
fn variants_of_a_response_keep_their_numbers() {
    let changes: [(_, &[u8]); 3] = [
        (Changed::Done { replayed: true }, &[3, 1]),
        (Changed::NoSuchLetter, &[4]),
        (Changed::IdempotencyKeyReused, &[5]),
    ];
    for (changed, bytes) in changes {
        assert_eq!(encode_response::<ResolveLetter>(&changed).unwrap(), bytes);
        assert_eq!(decode_response::<ResolveLetter>(bytes), Ok(changed));
    }
    assert_eq!(encode_response::<Finish>(&MoveAnswer::Outdated).unwrap(), [18, 2]);
    assert_eq!(decode_response::<Finish>(&[18, 1]), Ok(MoveAnswer::Done));
}

#[test]
fn refusals_fit_every_request_and_other_responses_fit_none() {
    let refusal = |bytes: &[u8]| decode_response::<CallService>(bytes).unwrap_err();
    assert_eq!(refusal(&[6, 1, 2]), Refusal::NotOwner { hint: Some(NodeId(2)) });
    assert_eq!(refusal(&[7]), Refusal::Unknown);
    assert_eq!(refusal(&[12, 1, b'x']), Unavailable::Invalid { detail: "x".into() }.into());
    for other in [&[20, 1][..], &[11, 5, 0], &[]] {
        assert_eq!(refusal(other), Refusal::Unknown);
    }
    assert_eq!(decode_response::<Finish>(&[18, 0]), Err(Refusal::Unknown));
}
